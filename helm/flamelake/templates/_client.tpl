{{/* What a pod needs that calls the public port as users do, as {args, env, mounts, volumes}. Called with {root, values: tests | canary}. */}}
{{- define "flamelake.client" -}}
{{- $root := .root -}}{{- $own := .values -}}
{{- $port := $root.Values.flamelake.service.port -}}
{{- $scheme := include "flamelake.scheme" (dict "root" $root "port" "http") | lower -}}
{{- $tls := $root.Values.tls.public -}}
{{- $services := include "flamelake.entrances" $root | fromJson -}}
{{- $args := list (printf "--push-url=%s://%s:%v" $scheme $services.push $port) (printf "--url=%s://%s:%v" $scheme $services.query $port) -}}
{{- $env := list -}}{{- $mounts := list -}}{{- $volumes := list -}}
{{- if include "flamelake.isMulti" $root }}{{ $env = append $env (dict "name" "FLAMELAKE_TENANT" "value" $own.tenant) }}{{ end -}}
{{- with $own.token.existingSecret -}}
{{- if .name }}{{ $env = append $env (dict "name" "FLAMELAKE_TOKEN" "valueFrom" (dict "secretKeyRef" (dict "name" .name "key" .key))) }}{{ end -}}
{{- end -}}
{{- /* The authorities only: the key of the port is none of this pod's business. */ -}}
{{- if and $tls.existingSecret $tls.keys.ca -}}
{{- $env = append $env (dict "name" "FLAMELAKE_TLS_CA" "value" "/authorities/ca.crt") -}}
{{- $mounts = append $mounts (dict "name" "authorities" "mountPath" "/authorities" "readOnly" true) -}}
{{- $volumes = append $volumes (dict "name" "authorities" "secret" (dict "secretName" $tls.existingSecret "items" (list (dict "key" $tls.keys.ca "path" "ca.crt")))) -}}
{{- end -}}
{{- with $own.clientCertificate.existingSecret -}}
{{- if .name -}}
{{- $env = append $env (dict "name" "FLAMELAKE_TLS_CERT" "value" "/certificate/client.pem") -}}
{{- $mounts = append $mounts (dict "name" "certificate" "mountPath" "/certificate" "readOnly" true) -}}
{{- $volumes = append $volumes (dict "name" "certificate" "secret" (dict "secretName" .name "items" (list (dict "key" .key "path" "client.pem")))) -}}
{{- end -}}
{{- end -}}
{{- toYaml (dict "args" $args "env" $env "mounts" $mounts "volumes" $volumes) -}}
{{- end }}
