{{/* The configuration of the gateway or the authProxy. Called with {root, name, hasUsers, hasTls, listen}. */}}
{{- define "flamelake.nginx" -}}
{{- $root := .root -}}
{{- $routes := (include "flamelake.routes" $root | fromJson).routes -}}
{{- $query := include "flamelake.queryService" $root -}}
{{- $services := list -}}
{{- range $routes }}{{ $services = append $services .service | uniq }}{{ end -}}
{{- $secure := ternary "s" "" .hasTls -}}
pid /tmp/nginx.pid;
error_log stderr;
worker_processes 2;
# An agent needs one file, and a second one during a push. Container runtimes start nginx with a soft limit of 1,024.
worker_rlimit_nofile 16384;
events { worker_connections 16000; }
http {
  client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy; fastcgi_temp_path /tmp/f; uwsgi_temp_path /tmp/u; scgi_temp_path /tmp/s;
  client_header_timeout 10s; client_body_timeout 30s; server_tokens off;
  # Agents keep their connections. These are renewed between two requests, so that a new pod gets its share.
  keepalive_timeout 120s; keepalive_time 5m;
  # The servers accept addresses of up to 64 KiB, and repeat them in redirects and in the errors of gRPC.
  large_client_header_buffers 4 72k; proxy_buffer_size 72k; proxy_buffers 4 72k; grpc_buffer_size 72k;
  # The servers give each request its own deadline.
  proxy_read_timeout 1h; grpc_read_timeout 1h;
  proxy_http_version 1.1;
  proxy_set_header Connection "";
  map $content_type $is_grpc { "~^application/grpc($|\+proto)" 1; }
  # Kubernetes balances connections, not requests, so a connection is not used for long. gRPC has its own upstreams, because nginx would
  # otherwise send HTTP/1.1 over an idle HTTP/2 connection. The servers acknowledge hundreds of pushes at once. If nginx closed all those
  # connections, it would run out of local ports.
  {{- range $service := $services }}
  {{- range list $service (printf "%s-grpc" $service) }}
  upstream {{ . }} { server {{ $service }}:{{ $root.Values.flamelake.service.port }}; keepalive 512; keepalive_requests 100; keepalive_timeout 4s; }
  {{- end }}
  {{- end }}
  {{- if .hasUsers }}
  client_max_body_size {{ $root.Values.authProxy.bodySizeMax }};
  # The tenant is the user who has logged in, whatever the client has sent.
  proxy_set_header X-Scope-OrgID $remote_user; proxy_set_header Authorization "";
  grpc_set_header X-Scope-OrgID $remote_user; grpc_set_header Authorization "";
  auth_basic "flamelake";
  auth_basic_user_file /etc/nginx/users/htpasswd;
  {{- else }}
  access_log off;
  # The servers limit the size of requests, so nothing is held here.
  client_max_body_size 0; proxy_request_buffering off; proxy_buffering off;
  # The servers compare the host with the origin of a web page.
  proxy_set_header Host $http_host;
  proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; grpc_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
  {{- end }}
  {{- if .hasTls }}
  {{- $keys := $root.Values.tls.public.keys }}
  {{- $authorities := ternary (printf "/etc/nginx/tls/%s" $keys.ca) "/etc/ssl/certs/ca-certificates.crt" (ne $keys.ca "") }}
  ssl_certificate /etc/nginx/tls/{{ $keys.cert }};
  ssl_certificate_key /etc/nginx/tls/{{ $keys.key }};
  # The servers have the same certificate, so it has this proxy's name.
  {{- range $module := list "proxy" "grpc" }}
  {{ $module }}_ssl_verify on; {{ $module }}_ssl_verify_depth 4; {{ $module }}_ssl_name {{ $.name }}; {{ $module }}_ssl_trusted_certificate {{ $authorities }};
  {{- end }}
  {{- end }}
  server {
    listen {{ .listen }};
    include /tmp/listen-*.conf;
    http2 on;
    location ~ ^/(auth-)?proxy-health$ { auth_basic off; return 200; }
    {{- if .hasUsers }}
    location ~ ^/((config|metrics|ring|ingester|debug|admin|api/v1/admin)(/|$)|api/v1/status/(?!buildinfo$)) { return 404; }
    location ^~ /debuginfo.v1alpha1.DebuginfoService/Upload/ {
      client_max_body_size 0; proxy_request_buffering off;
      proxy_pass http://{{ include "flamelake.pushService" $root }};
    }
    {{- end }}
    # Connect and gRPC have the same paths, so the content type decides. Status 418 only leads to the location for gRPC.
    {{- range $route := $routes }}
    {{- if ne .service $query }}
    {{- $path := trimSuffix "/" .path }}
    {{- range list (printf "= %s" $path) (printf "^~ %s/" $path) }}
    location {{ . }} { error_page 418 = @{{ $route.service }}; if ($is_grpc) { return 418; } proxy_pass http{{ $secure }}://{{ $route.service }}; }
    {{- end }}
    {{- end }}
    {{- end }}
    location / { error_page 418 = @{{ $query }}; if ($is_grpc) { return 418; } proxy_pass http{{ $secure }}://{{ $query }}; }
    {{- range $services }}
    location @{{ . }} { grpc_pass grpc{{ $secure }}://{{ . }}-grpc; }
    {{- end }}
  }
}
{{- end }}
