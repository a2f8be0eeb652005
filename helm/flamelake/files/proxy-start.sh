#!/bin/sh
# Starts the nginx of the gateway or the authProxy. $1 is its `listen` directive for IPv6.
set -eu

# nginx does not start if it is told to listen on IPv6 and the node lacks it.
if [ -e /proc/net/if_inet6 ]; then echo "$1" > /tmp/listen-6.conf; fi

# nginx reads certificates only when it loads its configuration, so it is told to reload after a renewal.
reload_on_renewal() {
  loaded="$(cat /etc/nginx/tls/* | md5sum)"
  while sleep 10; do
    current="$(cat /etc/nginx/tls/* | md5sum)"
    if [ "$current" != "$loaded" ]; then kill -HUP $$; fi
    loaded="$current"
  done
}
if [ -d /etc/nginx/tls ]; then reload_on_renewal & fi

exec nginx -e stderr -g 'daemon off;' -c /etc/nginx/flamelake/nginx.conf
