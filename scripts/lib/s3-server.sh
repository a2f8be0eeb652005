#!/usr/bin/env bash
# Becomes an S3 server for tests, with the bucket `profiles`. Usage: s3-server.sh PROGRAM FOLDER HOST:PORT [CERTIFICATE KEY]
# PROGRAM is the path of minio or versitygw. Both create objects atomically. With a certificate and its key, the server speaks TLS.
set -euo pipefail
program="$1" folder="$2" address="$3" certificate="${4:-}" key="${5:-}"
user=flamelake secret=flamelake-secret
mkdir -p "$folder/objects/profiles"

if [ "$(basename "$program")" = minio ]; then
  mkdir -p "$folder/certificates"
  if [ -n "$certificate" ]; then
    cp "$certificate" "$folder/certificates/public.crt"
    cp "$key" "$folder/certificates/private.key"
  fi
  export MINIO_ROOT_USER=$user MINIO_ROOT_PASSWORD=$secret MINIO_BROWSER=off MINIO_UPDATE=off
  # The one key of its key management service. It applies only to requests that ask for encryption.
  export MINIO_KMS_SECRET_KEY=test-key:MDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDAwMDA=
  exec "$program" server --quiet --address "$address" --certs-dir "$folder/certificates" "$folder/objects"
fi

# Do not pass `--sidecar`. With that flag, killing the server during a create leaves a key that can be neither created nor read.
exec "$program" --access $user --secret $secret --quiet --port "$address" ${certificate:+--cert "$certificate" --key "$key"} posix "$folder/objects"
