{{- include "flamelake.adopt" . }}
{{- if .Values.networkPolicy.enabled }}
{{- $own := .Values.networkPolicy }}
{{- $config := fromYaml (include "flamelake.config" .) }}
{{- $backend := include "flamelake.backend" . }}
{{- $same := printf "[{podSelector: {matchLabels: {app.kubernetes.io/name: %s, app.kubernetes.io/instance: %s}}}]" (include "flamelake.name" .) .Release.Name }}
{{- $etcdPorts := $own.etcd.ports }}
{{- if not $etcdPorts }}
{{- range splitList "," (include "flamelake.etcdEndpoints" .) }}{{ $etcdPorts = append $etcdPorts (include "flamelake.port" (dict "url" . "default" "2379") | int) | uniq }}{{ end }}
{{- end }}
{{- /* Whatever else the configuration makes the server call: traces, remote write, findings, sign-on, debuginfod, GitHub, own profiles. */}}
{{- $calls := list (dig "tracing" "otlp-endpoint" "" $config) (dig "recording-rules" "remote-write-url" "" $config) (dig "auth" "oidc" "issuer-url" "" $config) (dig "self-profiling" "push-url" "" $config) }}
{{- /* The chart cannot read an address in a file or a variable, so it opens the usual ports. Add any other to extraEgress. */}}
{{- range $section := concat (list (dig "findings" dict $config) (dig "limits" dict $config)) (values .Values.flamelake.tenantOverrides) }}
{{- range $key, $value := $section }}
{{- if and $value (regexMatch "((webhook|prometheus).url|receivers)(.file)?$" $key) }}
{{- $text := dict $key $value | toJson }}
{{- $calls = concat $calls (regexFindAll `https?://[^/?,"\\ ]+` $text -1) }}
{{- if regexMatch `(url|receivers).file|[", ]\$\{` $text }}{{ $calls = concat $calls (list ":80" ":443" (ternary ":9090" ":9093" (contains "prometheus" $key))) }}{{ end }}
{{- $calls = sortAlpha $calls }}
{{- end }}
{{- end }}
{{- end }}
{{- $debuginfod := dig "symbolizer" "debuginfod-urls" list $config }}
{{- $calls = concat $calls (ternary $debuginfod (splitList "," (toString $debuginfod)) (kindIs "slice" $debuginfod)) }}
{{- if dig "vcs" "github" "client-id" "" $config }}{{ $calls = append $calls (dig "vcs" "github" "url" "https://github.com" $config) }}{{ end }}
{{- $callPorts := list }}
{{- range $calls }}{{ with trim . }}{{ $callPorts = append $callPorts (include "flamelake.port" (dict "url" . "default" "4317") | int) | uniq }}{{ end }}{{ end }}
{{- /* Prometheus pods of the operator, which the monitors need, unless others are named. */}}
{{- $metrics := $own.metrics }}
{{- if and (not $metrics) (or .Values.serviceMonitor.enabled .Values.podMonitor.enabled) }}
{{- $metrics = list (dict "namespaceSelector" dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "prometheus"))) }}
{{- end }}
# The public port for clients, the internal and the admin port for this release only, and for who scrapes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "flamelake.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "flamelake.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: {{ ternary 8080 4040 .Values.authProxy.enabled }}}]
      {{- with $own.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - from: {{ $same }}
      ports: [{port: 4040}, {port: 4041}, {port: 9095}{{ if include "flamelake.ownEtcd" . }}, {port: 2379}, {port: 2380}{{ end }}{{ if .Values.trial.s3.enabled }}, {port: 7070}{{ end }}]
    {{- range $agent := list "profiler" "alloy" }}
    {{- if (get $.Values $agent).enabled }}
    - from: [{podSelector: {matchLabels: {{ include "flamelake.agentSelector" (dict "root" $ "agent" $agent) | fromYaml | toJson }}}}]
      ports: [{port: 4040}]
    {{- end }}
    {{- end }}
    {{- if .Values.tests.enabled }}
    # An open port shows the test of this policy that it has a route to the closed ones.
    - from: [{podSelector: {matchLabels: {{ include "flamelake.outsiderSelector" . | fromYaml | toJson }}}}]
      ports: [{port: 4040}]
    {{- end }}
    {{- if $metrics }}
    - from: {{- toYaml $metrics | nindent 8 }}
      ports: [{port: 4041}{{ if .Values.canary.enabled }}, {port: 4043}{{ end }}{{ if .Values.etcd.enabled }}, {port: 2381}{{ end }}]
    {{- end }}
  egress:
    {{- include "flamelake.platformEgress" . | nindent 4 }}
    - to: {{ $same }}
    {{- if and (not (has $backend (list "filesystem" "in-memory"))) (not .Values.trial.s3.enabled) }}
    {{- include "flamelake.bucketEgress" (dict "backend" $backend "store" (dig "storage" $backend dict $config) "own" $own.storage "hasSecret" (include "flamelake.storageSecret" .)) | nindent 4 }}
    {{- end }}
    {{- if and $etcdPorts (not (include "flamelake.ownEtcd" .)) (include "flamelake.etcdEndpoints" .) }}
    - ports: {{- range $etcdPorts }}{{ printf "- {port: %v}" . | nindent 8 }}{{- end }}
      {{- with $own.etcd.to }}
      to: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $callPorts }}
    - ports: {{- range . }}{{ printf "- {port: %v}" . | nindent 8 }}{{- end }}
    {{- end }}
    {{- with $own.extraEgress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- $to := dict }}
{{- range $key, $value := .Values.backup.to }}{{ $_ := set $to ($key | lower | replace "_" "-") $value }}{{ end }}
{{- /* A backend that only the Secret names is taken to be a bucket. */}}
{{- $backupBackend := default (ternary "filesystem" "s3" (hasKey $to "filesystem.dir")) $to.backend | lower }}
{{- if and .Values.backup.enabled (ne $backupBackend "filesystem") }}
{{- $store := dict }}
{{- range $key, $value := $to }}{{ $_ := set $store (trimPrefix (printf "%s." $backupBackend) $key) $value }}{{ end }}
---
# Policies add up, so the pods of backups and restores can also reach all that the servers can.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "flamelake.fullname" . }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: backup
  policyTypes: [Egress]
  egress: {{- include "flamelake.bucketEgress" (dict "backend" $backupBackend "store" $store "own" $own.backup "hasSecret" .Values.backup.existingSecret.name) | nindent 4 }}
{{- end }}
{{- end }}
