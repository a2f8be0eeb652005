{{/* The server's YAML: what the chart knows, and over it flamelake.structuredConfig. */}}
{{- define "flamelake.config" -}}
{{- $backend := include "flamelake.backend" . -}}
{{- $etcd := include "flamelake.etcdEndpoints" . -}}
{{- $given := dict -}}{{- include "flamelake.given" (dict "root" . "into" $given) -}}
{{- /* An empty address means all interfaces, with IPv4 and IPv6. The admin port follows it. */ -}}
{{- $config := dict
  "server" (dict "http-listen-address" "" "http-listen-port" 4040 "grpc-listen-port" 9095 "admin-listen-port" 4041)
  "auth" (dict "multitenancy-enabled" .Values.flamelake.multitenancyEnabled)
  "log" (dict "level" .Values.flamelake.log.level "format" .Values.flamelake.log.format)
  "runtime-config" (dict "file" "/etc/flamelake/overrides/overrides.yaml") -}}
{{- range $port, $prefix := dict "public" "http" "admin" "admin" "internal" "grpc" -}}
{{- $own := include "flamelake.tlsOf" (dict "root" $ "port" $port) | fromJson -}}
{{- if $own.existingSecret -}}
{{- $server := $config.server -}}{{- $folder := printf "/etc/flamelake/tls-%s" $port -}}
{{- $_ := set $server (printf "%s-tls-cert-path" $prefix) (printf "%s/%s" $folder $own.keys.cert) -}}
{{- $_ := set $server (printf "%s-tls-key-path" $prefix) (printf "%s/%s" $folder $own.keys.key) -}}
{{- if eq $port "internal" -}}
{{- $_ := set $server "grpc-tls-client-ca" (printf "%s/%s" $folder $own.keys.ca) -}}
{{- $_ := set $server "grpc-tls-client-auth" "require" -}}
{{- $rpc := dict "tls-ca-path" (printf "%s/%s" $folder $own.keys.ca) "tls-cert-path" (printf "%s/%s" $folder $own.keys.cert) "tls-key-path" (printf "%s/%s" $folder $own.keys.key) -}}
{{- with $own.serverName }}{{ $_ := set $rpc "tls-server-name" . }}{{ end -}}
{{- if $own.optional }}{{ $_ := set $rpc "tls-optional" true }}{{ end -}}
{{- $_ := set $config "rpc" $rpc -}}
{{- else if and (eq $port "public") (ne $own.clientAuth "none") -}}
{{- $_ := set $server "http-tls-client-ca" (printf "%s/%s" $folder $own.keys.clientCa) -}}
{{- $_ := set $server "http-tls-client-auth" $own.clientAuth -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if .Values.tokens.existingSecret.name }}{{ $_ := set $config.auth "tokens-file" (printf "/etc/flamelake/tokens/%s" .Values.tokens.existingSecret.key) }}{{ end -}}
{{- if and .Values.backup.enabled .Values.backup.ageMax }}{{ $_ := set $config "compactor" (dict "backup-age-max" .Values.backup.ageMax) }}{{ end -}}
{{- $storage := dict "backend" $backend -}}
{{- with .Values.storage.prefix }}{{ $_ := set $storage "prefix" . }}{{ end -}}
{{- if eq $backend "filesystem" -}}
{{- $_ := set $storage "filesystem" (dict "dir" "/data") -}}
{{- else if eq $backend "s3" -}}
{{- $s3 := dict -}}
{{- if .Values.trial.s3.enabled -}}
{{- $s3 = dict "bucket-name" .Values.trial.s3.bucketName "endpoint" (printf "%s-trial-s3:7070" (include "flamelake.fullname" .)) "insecure" true "force-path-style" true -}}
{{- else -}}
{{- $own := .Values.storage.s3 -}}
{{- with $own.bucketName }}{{ $_ := set $s3 "bucket-name" . }}{{ end -}}
{{- with $own.region }}{{ $_ := set $s3 "region" . }}{{ end -}}
{{- with $own.endpoint }}{{ $_ := set $s3 "endpoint" . }}{{ end -}}
{{- if $own.insecure }}{{ $_ := set $s3 "insecure" true }}{{ end -}}
{{- if $own.forcePathStyle }}{{ $_ := set $s3 "force-path-style" true }}{{ end -}}
{{- if $own.ca.existingSecret }}{{ $_ := set $s3 "tls-ca-path" (printf "/etc/flamelake/storage-ca/%s" $own.ca.key) }}{{ end -}}
{{- end -}}
{{- if include "flamelake.s3SecretName" . -}}
{{- $_ := set $s3 "access-key-id" "${FLAMELAKE_S3_ACCESS_KEY_ID}" -}}
{{- $_ := set $s3 "secret-access-key-file" "/etc/flamelake/storage/secret-access-key" -}}
{{- end -}}
{{- $_ := set $storage "s3" $s3 -}}
{{- else if eq $backend "gcs" -}}
{{- $gcs := dict -}}
{{- with .Values.storage.gcs.bucketName }}{{ $_ := set $gcs "bucket-name" . }}{{ end -}}
{{- if .Values.storage.gcs.existingSecret.name }}{{ $_ := set $gcs "service-account-file" "/etc/flamelake/storage/service-account.json" }}{{ end -}}
{{- $_ := set $storage "gcs" $gcs -}}
{{- else if eq $backend "azure" -}}
{{- $own := .Values.storage.azure -}}
{{- $azure := dict -}}
{{- with $own.accountName }}{{ $_ := set $azure "account-name" . }}{{ end -}}
{{- with $own.containerName }}{{ $_ := set $azure "container-name" . }}{{ end -}}
{{- with $own.endpoint }}{{ $_ := set $azure "endpoint" . }}{{ end -}}
{{- if $own.existingSecret.name }}{{ $_ := set $azure "account-key-file" "/etc/flamelake/storage/account-key" }}{{ end -}}
{{- $_ := set $storage "azure" $azure -}}
{{- end -}}
{{- $_ := set $config "storage" $storage -}}
{{- if $etcd -}}
{{- $own := .Values.externalEtcd -}}
{{- $e := dict "endpoints" (splitList "," $etcd) "prefix" $own.prefix -}}
{{- if include "flamelake.ownEtcdHasTls" . -}}
{{- /* One certificate bears this name for all members, and is shown by clients too. */ -}}
{{- $_ := merge $e (dict "tls-enabled" true "tls-server-name" (include "flamelake.ownEtcd" .)
  "tls-ca-path" "/etc/flamelake/etcd-tls/ca.crt" "tls-cert-path" "/etc/flamelake/etcd-tls/tls.crt" "tls-key-path" "/etc/flamelake/etcd-tls/tls.key") -}}
{{- else if not .Values.trial.etcd.enabled -}}
{{- if $own.existingSecret.name -}}
{{- $_ := set $e "username" "${FLAMELAKE_ETCD_USERNAME}" -}}
{{- $_ := set $e "password-file" "/etc/flamelake/etcd-user/password" -}}
{{- end -}}
{{- if $own.tls.enabled }}{{ $_ := set $e "tls-enabled" true }}{{ end -}}
{{- with $own.tls.serverName }}{{ $_ := set $e "tls-server-name" . }}{{ end -}}
{{- if $own.tls.existingSecret -}}
{{- with $own.tls.keys.ca }}{{ $_ := set $e "tls-ca-path" (printf "/etc/flamelake/etcd-tls/%s" .) }}{{ end -}}
{{- with $own.tls.keys.cert }}{{ $_ := set $e "tls-cert-path" (printf "/etc/flamelake/etcd-tls/%s" .) }}{{ end -}}
{{- with $own.tls.keys.key }}{{ $_ := set $e "tls-key-path" (printf "/etc/flamelake/etcd-tls/%s" .) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $config "ring" (dict "instance-id" "${POD_NAME}" "instance-addr" "${POD_IP}" "etcd" $e) -}}
{{- end -}}
{{- toYaml (mergeOverwrite $config (deepCopy $given)) -}}
{{- end }}

{{/* What of the configuration concerns a target, for its checksum: a role restarts for its own keys and for those of all. Called with {root, target}.
`querier.timeout` bounds the end of every process. */}}
{{- define "flamelake.configOf" -}}
{{- $config := fromYaml (include "flamelake.config" .root) -}}
{{- $sections := dict "distributor" (list "distributor") "ingester" (list "ingester") "store-gateway" (list "store-gateway")
  "querier" (list "querier" "recording-rules" "findings" "vcs") "compactor" (list "compactor") -}}
{{- $groups := dict "write" (list "distributor" "ingester") "read" (list "querier") "backend" (list "store-gateway" "compactor") "all" (keys $sections) -}}
{{- $roles := list -}}
{{- range $part := splitList "," .target }}{{ $roles = concat $roles (default (list (trim $part)) (get $groups (trim $part))) }}{{ end -}}
{{- $timeout := dig "querier" "timeout" "" $config -}}
{{- range $role, $names := $sections -}}
{{- if not (has $role $roles) -}}
{{- range $key, $_ := $config }}{{ if has ($key | replace "_" "-") $names }}{{ $_ := unset $config $key }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $config }}{{ $timeout -}}
{{- end }}

{{/* The limits file: what tenantPerNamespace needs for the agents' tenants, and over it flamelake.tenantOverrides. */}}
{{- define "flamelake.overrides" -}}
{{- $overrides := deepCopy (default dict .Values.flamelake.tenantOverrides) -}}
{{- if .Values.tenantPerNamespace.enabled -}}
{{- if not (include "flamelake.isMulti" .) }}{{ fail "tenantPerNamespace.enabled requires tenants: set flamelake.multitenancyEnabled=true" }}{{ end -}}
{{- range $tenant := list .Values.profiler.tenant .Values.alloy.tenant -}}
{{- $own := default dict (get $overrides (toString $tenant)) -}}
{{- range $limit, $value := dict "tenant_from_label" (ternary "namespace" "team" (empty $.Values.tenantPerNamespace.label)) "tenant_prefix" $.Values.tenantPerNamespace.prefix -}}
{{- if not (or (hasKey $own $limit) (hasKey $own (replace "_" "-" $limit))) }}{{ $_ := set $own $limit $value }}{{ end -}}
{{- end -}}
{{- $_ := set $overrides (toString $tenant) $own -}}
{{- end -}}
{{- end -}}
{{- dict "overrides" $overrides | toYaml -}}
{{- end }}
