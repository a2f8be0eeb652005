{{/* Refuses values that would have no effect. Users who set them rely on a place for their data, or on a protection, that they would not get. */}}

{{/* The switches of protections have no default, so that one which was forgotten differs from one which is off. This turns the others off. */}}
{{- define "flamelake.settleSwitches" -}}
{{- $values := .Values -}}
{{- $isConfigured := dict "authProxy" $values.authProxy.existingSecret.name "networkPolicy" $values.networkPolicy.clients
  "backup" (or $values.backup.to $values.backup.existingSecret.name) -}}
{{- range $name, $hasValues := $isConfigured -}}
{{- $section := get $values $name -}}
{{- if kindIs "invalid" $section.enabled -}}
{{- if $hasValues }}{{ fail (printf "the values of %s have no effect until it is enabled: set %s.enabled to true, or to false to keep it off" $name $name) }}{{ end -}}
{{- $_ := set $section "enabled" false -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "flamelake.checkEffects" -}}
{{- $given := dict -}}{{- include "flamelake.given" (dict "root" . "into" $given) -}}
{{- range $subject := list "Storage" "Etcd" "Tls" "Workload" -}}
{{- include (printf "flamelake.check%sEffects" $subject) (dict "root" $ "given" $given) -}}
{{- end -}}
{{- end }}

{{/* This part and the following ones are called with {root, given}. */}}
{{- define "flamelake.checkStorageEffects" -}}
{{- $own := .root.Values.storage -}}
{{- $isTrial := .root.Values.trial.s3.enabled -}}
{{- $backend := include "flamelake.backend" .root -}}
{{- $isSet := dict
  "s3" (or $own.s3.bucketName $own.s3.region $own.s3.endpoint $own.s3.insecure $own.s3.forcePathStyle $own.s3.existingSecret.name $own.s3.ca.existingSecret)
  "gcs" (or $own.gcs.bucketName $own.gcs.existingSecret.name)
  "azure" (or $own.azure.accountName $own.azure.containerName $own.azure.endpoint $own.azure.existingSecret.name) -}}
{{- range $name, $hasValues := $isSet -}}
{{- if and $isTrial $hasValues -}}
{{- fail (printf "storage.%s has no effect, because the profiles go to the trial's S3 server: set trial.s3.enabled=false, or remove storage.%s" $name $name) -}}
{{- else if and (ne $name $backend) (or $hasValues (dig "storage" $name dict $.given)) -}}
{{- fail (printf "storage.%s has no effect, because the backend is %s: set storage.backend=%s to store new profiles there, or remove storage.%s to keep the stored ones" $name $backend $name $name) -}}
{{- end -}}
{{- end -}}
{{- range $chosen := list (replace "filesystem" $backend $own.backend) (dig "storage" "backend" $backend .given) -}}
{{- if ne $chosen $backend -}}
{{- fail (printf "storage.backend=%s has no effect, because %s selects %s: remove one of them" $chosen (ternary "trial.s3.enabled" "flamelake.structuredConfig" $isTrial) $backend) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "flamelake.checkEtcdEffects" -}}
{{- $values := .root.Values -}}
{{- $external := $values.externalEtcd -}}
{{- $ownEtcd := include "flamelake.ownEtcd" .root -}}
{{- $hasExternal := and (include "flamelake.etcdEndpoints" .root) (not $ownEtcd) -}}
{{- if and (not $hasExternal) (or $external.existingSecret.name $external.tls.enabled $external.tls.existingSecret $external.tls.serverName) -}}
{{- fail "externalEtcd.existingSecret and externalEtcd.tls have no effect without externalEtcd.endpoints: set that, or remove them" -}}
{{- end -}}
{{- if and $ownEtcd (dig "ring" "etcd" "endpoints" "" .given) -}}
{{- fail "the chart's etcd has no effect, because flamelake.structuredConfig.ring.etcd.endpoints names another: remove one of them" -}}
{{- end -}}
{{- end }}

{{- define "flamelake.checkTlsEffects" -}}
{{- $values := .root.Values -}}
{{- $public := $values.tls.public -}}{{- $internal := $values.tls.internal -}}
{{- /* With certificates from flamelake.structuredConfig, clientAuth still moves the readiness probe. */ -}}
{{- if and (or (ne $public.clientAuth "none") $public.keys.clientCa) (not $public.existingSecret) (not (dig "server" "http-tls-client-auth" "" .given)) -}}
{{- fail "tls.public.clientAuth and tls.public.keys.clientCa have no effect without tls.public.existingSecret: set that, or remove them" -}}
{{- end -}}
{{- if and (or $internal.optional $internal.serverName) (not $internal.existingSecret) (not $internal.certManager.enabled) -}}
{{- fail "tls.internal.optional and tls.internal.serverName have no effect without tls.internal.existingSecret or tls.internal.certManager.enabled: remove them" -}}
{{- end -}}
{{- if and (or $internal.existingSecret $internal.certManager.enabled) (not (include "flamelake.etcdEndpoints" .root)) -}}
{{- fail "tls.internal has no effect, because a single process without etcd has no internal port: remove it" -}}
{{- end -}}
{{- range $path, $own := dict "tls.internal" $internal "etcd.tls" $values.etcd.tls -}}
{{- if and $own.certManager.enabled $own.existingSecret -}}
{{- fail (printf "%s.certManager has no effect beside %s.existingSecret: set %s.certManager.enabled=false" $path $path $path) -}}
{{- end -}}
{{- end -}}
{{- range $name := list "serviceMonitor" "podMonitor" -}}
{{- $monitor := get $values $name -}}
{{- if and $monitor.enabled $monitor.tlsConfig (eq (include "flamelake.scheme" (dict "root" $.root "port" "admin")) "HTTP") -}}
{{- fail (printf "%s.tlsConfig has no effect, because the admin port has no TLS: set tls.admin.existingSecret, or remove it" $name) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "flamelake.checkWorkloadEffects" -}}
{{- $values := .root.Values -}}
{{- $isMicroservices := $values.architecture.microservices.enabled -}}
{{- if and $values.gateway.enabled (not $isMicroservices) -}}
{{- fail "gateway.enabled has no effect without architecture.microservices.enabled, because one service already has all roles: set gateway.enabled=false" -}}
{{- end -}}
{{- if and $isMicroservices (gt (int $values.flamelake.replicaCount) 1) -}}
{{- fail "flamelake.replicaCount has no effect on microservices: remove it, and set flamelake.components.ROLE.replicaCount" -}}
{{- end -}}
{{- if and $values.architecture.zones (not $values.flamelake.components.ingester.enabled) -}}
{{- fail "architecture.zones have no effect without flamelake.components.ingester.enabled: use that role in place of the group `write`, or remove the zones" -}}
{{- end -}}
{{- if and $values.authProxy.enabled $values.tokens.existingSecret.name -}}
{{- fail "authProxy forwards no token, so the servers would refuse all its users: choose one of authProxy.enabled and tokens.existingSecret" -}}
{{- end -}}
{{- if and $values.networkPolicy.enabled $values.networkPolicy.mesh.to (not $values.networkPolicy.mesh.ports) -}}
{{- fail "networkPolicy.mesh.to has no effect without networkPolicy.mesh.ports: set the ports of the mesh's control plane" -}}
{{- end -}}
{{- if .given.target -}}
{{- fail "flamelake.structuredConfig.target has no effect: remove it, and choose the roles with architecture.microservices.enabled" -}}
{{- end -}}
{{- $hasOverrides := or $values.flamelake.tenantOverrides $values.tenantPerNamespace.enabled -}}
{{- if and $hasOverrides (not (hasPrefix "/etc/flamelake/overrides/" (dig "runtime-config" "file" "/etc/flamelake/overrides/" .given))) -}}
{{- fail "flamelake.tenantOverrides and tenantPerNamespace have no effect, because flamelake.structuredConfig.runtime-config.file names another file: remove one of them" -}}
{{- end -}}
{{- if and (ne (dig "log" "url" "file:///data/log" .given) "file:///data/log") (ne (include "flamelake.backend" .root) "filesystem") -}}
{{- range $name, $w := fromYaml (include "flamelake.workloads" .root) -}}
{{- if and $w.persistence.enabled (include "flamelake.hasIngester" $w) -}}
{{- fail (printf "flamelake.structuredConfig.log.url has no effect, because the workload %s keeps its log on its volume: remove that key" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
