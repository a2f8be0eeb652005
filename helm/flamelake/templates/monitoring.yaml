{{- include "flamelake.adopt" . }}
{{- $full := include "flamelake.fullname" . }}
{{- $root := . }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $full }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      flamelake/scrape: "true"
  endpoints:
    - port: admin
      path: /metrics
      {{- if eq (include "flamelake.scheme" (dict "root" $ "port" "admin")) "HTTPS" }}
      scheme: https
      {{- end }}
      {{- with .Values.serviceMonitor.tlsConfig }}
      tlsConfig: {{- toYaml . | nindent 8 }}
      {{- end }}
      interval: {{ .Values.serviceMonitor.interval }}
      scrapeTimeout: {{ .Values.serviceMonitor.scrapeTimeout }}
      relabelings:
        - {targetLabel: job, replacement: flamelake}
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: component}
{{- end }}
{{- if .Values.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $full }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "flamelake.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      {{- if eq (include "flamelake.scheme" (dict "root" $ "port" "admin")) "HTTPS" }}
      scheme: https
      {{- end }}
      {{- with .Values.podMonitor.tlsConfig }}
      tlsConfig: {{- toYaml . | nindent 8 }}
      {{- end }}
      interval: {{ .Values.podMonitor.interval }}
      scrapeTimeout: {{ .Values.podMonitor.scrapeTimeout }}
      relabelings:
        - {targetLabel: job, replacement: flamelake}
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: component}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- $groups := list }}
{{- range $path, $_ := .Files.Glob "files/alerts/*.yaml" }}
{{- $groups = concat $groups (fromYaml ($root.Files.Get $path)).groups }}
{{- end }}
{{- $repository := (.Files.Get "files/addresses.json" | fromJson).repository }}
{{- $runbooks := coalesce .Values.prometheusRule.runbookUrl (and $repository (printf "%s/blob/main/docs/runbooks" $repository)) "docs/runbooks" }}
{{- range $group := $groups }}
{{- range $rule := $group.rules }}
{{- if $rule.alert }}{{ $_ := set $rule.annotations "runbook_url" (printf "%s/%s" (trimSuffix "/" $runbooks) (base $rule.annotations.runbook_url)) }}{{ end }}
{{- end }}
{{- end }}
{{- $text := toYaml $groups }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $full }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups: {{- $text | nindent 4 }}
{{- end }}
{{- if .Values.dashboards.enabled }}
{{- range $path, $_ := .Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $full }}-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "flamelake.labels" $root | nindent 4 }}
    {{- with $root.Values.dashboards.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with $root.Values.dashboards.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  flamelake-{{ base $path }}: |
    {{- $root.Files.Get $path | nindent 4 }}
{{- end }}
{{- end }}
