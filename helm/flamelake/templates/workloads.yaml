{{- include "flamelake.adopt" . }}
{{- $root := . }}
{{- $etcd := include "flamelake.etcdEndpoints" . }}
{{- $zones := .Values.architecture.zones }}
{{- range $name, $w := fromYaml (include "flamelake.workloads" .) }}
{{- $full := include "flamelake.workloadName" (dict "root" $root "name" $name) }}
{{- $pod := dict "root" $root "name" $name "w" $w }}
{{- $wave := 0 }}
{{- if $w.zone }}{{ range $i, $zone := $zones }}{{ if eq $zone.name $w.zone.name }}{{ $wave = $i }}{{ end }}{{ end }}{{ end }}
{{- /* Argo CD waits for each wave to be healthy, and so takes one zone after the other. */}}
{{- $annotations := merge (deepCopy (default dict $w.annotations)) (ternary (dict "argocd.argoproj.io/sync-wave" (toString $wave)) dict (gt (int $wave) 0)) }}
---
apiVersion: apps/v1
kind: {{ $w.kind }}
metadata:
  name: {{ $full }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "flamelake.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with include "flamelake.replicas" $pod }}
  {{ . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "flamelake.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
  {{- if eq $w.kind "StatefulSet" }}
  serviceName: {{ $full }}-headless
  # Ingesters can start at the same time. Updates still restart one after the other.
  podManagementPolicy: Parallel
  {{- if and $w.zone (include "flamelake.zonesInOrder" $root) }}
  {{- $_ := set $pod "revision" (include "flamelake.revision" $pod) }}
  # All pods keep their revision until the hook of zones.yaml deletes them.
  updateStrategy: {type: OnDelete}
  {{- else }}
  updateStrategy: {type: {{ $w.updateStrategy }}}
  {{- end }}
  {{- if $w.persistence.enabled }}
  {{- if semverCompare ">=1.27.0-0" $root.Capabilities.KubeVersion.Version }}
  persistentVolumeClaimRetentionPolicy: {{- toYaml $w.persistence.retentionPolicy | nindent 4 }}
  {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "flamelake.selector" $root | nindent 10 }}
        {{- with $w.persistence.annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{- toYaml $w.persistence.accessModes | nindent 10 }}
        {{- with $w.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ $w.persistence.size }}}}
  {{- end }}
  {{- else if and (eq $name "all") (not $etcd) }}
  # Two processes must not be the only one at the same time.
  strategy: {type: Recreate}
  {{- else }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- end }}
  template: {{- include "flamelake.pod" $pod | nindent 4 }}
{{- if eq $w.kind "StatefulSet" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}-headless
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "flamelake.labels" $root | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "flamelake.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    # Members bring their own TLS. Without appProtocol, Istio would conclude from the name that this is cleartext HTTP/2.
    - {name: grpc-internal, port: 9095, targetPort: grpc-internal, appProtocol: tcp}
    - {name: admin, port: 4041, targetPort: admin}
{{- end }}
{{- $adminPort := printf "{name: admin, port: 4041, targetPort: admin, appProtocol: %s}" (include "flamelake.scheme" (dict "root" $root "port" "admin") | lower) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "flamelake.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  {{- with $w.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $w.service.type }}
  selector:
    {{- include "flamelake.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    {{- $scheme := include "flamelake.scheme" (dict "root" $root "port" "http") | lower }}
    - {name: http, port: {{ $w.service.port }}, targetPort: http, appProtocol: {{ $scheme }}}
    # The same port of the pods, for those who must be told that it is cleartext HTTP/2 (gRPC); with a certificate ALPN tells it.
    - {name: h2c, port: 4042, targetPort: http, appProtocol: {{ ternary "https" "kubernetes.io/h2c" (eq $scheme "https") }}}
    {{- if eq $w.service.type "ClusterIP" }}
    # For those who call it here; -admin is its own service.
    - {{ $adminPort }}
    {{- end }}
---
# This port is for operators and Prometheus. It is therefore reachable only inside the cluster, whatever type the other service has.
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}-admin
  namespace: {{ $root.Release.Namespace }}
  labels:
    {{- include "flamelake.labels" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
    flamelake/scrape: "true"
spec:
  type: ClusterIP
  selector:
    {{- include "flamelake.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
  ports:
    - {{ $adminPort }}
{{- if and $w.podDisruptionBudget.enabled (not $w.zone) (or $w.autoscaling.enabled (gt (int $w.replicaCount) 1)) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $full }}
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "flamelake.labels" $root | nindent 4 }}
spec:
  maxUnavailable: {{ $w.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "flamelake.selector" $root | nindent 6 }}
      app.kubernetes.io/component: {{ $name }}
{{- end }}
{{- if and $w.autoscaling.enabled (not $w.autoscaling.external) }}
---
{{ include "flamelake.autoscaler" $pod }}
{{- end }}
{{- end }}
{{- if .Values.serviceAccount.create }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "flamelake.serviceAccountName" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.serviceAccount.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
{{- range .Values.extraObjects }}
---
{{ tpl (kindIs "string" . | ternary . (toYaml .)) $root }}
{{- end }}
