{{/* Workloads whose number of pods an autoscaler sets: the chart's HorizontalPodAutoscaler, or an external one such as KEDA. */}}

{{/* Not empty if the pods of a workload run an ingester. Called with the workload. */}}
{{- define "flamelake.hasIngester" -}}
{{- range splitList "," .target }}{{ if has (trim .) (list "all" "ingester" "write") }}yes{{ end }}{{ end -}}
{{- end }}

{{/* The field `replicas` of a workload, or nothing. Called with {root, name, w}.

If Helm removes a field that it still owns, Kubernetes resets it, and all pods but one stop at once. So after autoscaling is turned on, the
field keeps the running number until the autoscaler has changed it, and thus owns it. Only server-side apply (Helm 4) hands a field over. */}}
{{- define "flamelake.replicas" -}}
{{- if not .w.autoscaling.enabled -}}
replicas: {{ .w.replicaCount }}
{{- else -}}
{{- $running := lookup "apps/v1" .w.kind .root.Release.Namespace (include "flamelake.workloadName" .) -}}
{{- range dig "metadata" "managedFields" list $running -}}
{{- /* No autoscaler starts a workload that `architecture.stopped` has left at 0. */ -}}
{{- if and (eq .manager "helm") (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") $running.spec.replicas -}}
replicas: {{ $running.spec.replicas }}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* How fast ingesters scale, unless autoscaling.behavior says otherwise. Each change moves services, and each stop writes small blocks. */}}
{{- define "flamelake.ingesterBehavior" -}}
# Writing blocks or recovering a log takes much CPU time for a short while, which is no reason to grow.
scaleUp:
  stabilizationWindowSeconds: 180
  policies: [{type: Percent, value: 100, periodSeconds: 180}]
# The window covers two flush intervals. The period is the default time that an ingester has to stop, so only one leaves at a time.
scaleDown:
  stabilizationWindowSeconds: 1800
  policies: [{type: Pods, value: 1, periodSeconds: 600}]
{{- end }}

{{/* The chart's autoscaler of a workload. Called with {root, name, w}. */}}
{{- define "flamelake.autoscaler" -}}
{{- $own := .w.autoscaling -}}
{{- $full := include "flamelake.workloadName" . -}}
{{- $behavior := ternary (fromYaml (include "flamelake.ingesterBehavior" .)) dict (not (empty (include "flamelake.hasIngester" .w))) -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $full }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
  {{- include "flamelake.waveAfterZones" .root | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ .w.kind }}, name: {{ $full }}}
  minReplicas: {{ $own.minReplicas }}
  maxReplicas: {{ $own.maxReplicas }}
  metrics:
    {{- with $own.targetCPUUtilizationPercentage }}
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ . }}}}
    {{- end }}
    {{- with $own.metrics }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with mergeOverwrite $behavior (default dict $own.behavior) }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* Refuses autoscaling that would lose profiles or could not work. Called with {root, name, w, config}. */}}
{{- define "flamelake.checkAutoscaling" -}}
{{- $name := .name -}}{{- $own := .w.autoscaling -}}
{{- if and $own.external (not $own.enabled) -}}
{{- fail (printf "autoscaling.external of %s has no effect without autoscaling.enabled: set both, or neither" $name) -}}
{{- end -}}
{{- if and $own.enabled (include "flamelake.hasIngester" .w) -}}
{{- $logUrl := default (dig "log" "url" "" .config) (get (default dict .w.extraArgs) "log.url") -}}
{{- if or .w.persistence.enabled (hasPrefix "file:" $logUrl) -}}
{{- fail (printf "%s keeps its log on a disk, so an autoscaler would remove pods with their latest profiles: turn autoscaling off, or keep the log in the bucket (docs/operations/kubernetes.md#autoscale)" $name) -}}
{{- end -}}
{{- if or (not (include "flamelake.etcdEndpoints" .root)) (has (include "flamelake.backend" .root) (list "filesystem" "in-memory")) -}}
{{- fail "an autoscaler starts several processes, which need an etcd (etcd.enabled or externalEtcd.endpoints) and a bucket (storage.backend)" -}}
{{- end -}}
{{- if and .w.zone (include "flamelake.zonesInOrder" .root) -}}
{{- fail "the job that updates the zones requires a fixed number of ingesters: to use an autoscaler, set architecture.zoneRollout.enabled=false" -}}
{{- end -}}
{{- range $own.metrics -}}
{{- if eq (dig "name" "" (coalesce .resource .containerResource dict)) "memory" -}}
{{- fail (printf "%s fills free memory with a cache, so an autoscaler on its memory would only add pods: remove that metric (docs/operations/kubernetes.md#autoscale)" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
