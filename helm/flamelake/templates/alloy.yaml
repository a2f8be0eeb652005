{{/* Grafana Alloy on every node. It scrapes the pods that have Pyroscope's annotations (docs/operations/kubernetes.md#profile-every-pod). */}}
{{- include "flamelake.adopt" . }}
{{- $own := deepCopy .Values.alloy }}
{{- if $own.enabled }}
{{- $hasProfiler := .Values.profiler.enabled }}
{{- if and $own.ebpf $hasProfiler }}{{ fail "choose one of profiler.enabled and alloy.ebpf: with both, all CPU time counts twice" }}{{ end }}
{{- /* In a Pyroscope installation, these are the values of Alloy's own chart. */}}
{{- $inner := default dict $own.alloy }}
{{- $controller := default dict $own.controller }}
{{- $_ := mergeOverwrite $own (pick $inner "resources" "securityContext") (pick $controller "podAnnotations" "podLabels" "nodeSelector" "affinity" "tolerations" "priorityClassName") }}
{{- $plan := include "flamelake.alloyPlan" . | fromYaml }}
{{- $config := ternary (tpl $plan.content .) (include "flamelake.alloyConfig" (dict "root" . "values" $own "scrapesCpu" (not (or $own.ebpf $hasProfiler)))) (ne $plan.content "") }}
{{- $args := list "run" (printf "/etc/agent/%s" $plan.file) "--storage.path=/tmp/alloy" "--disable-reporting" (printf "--stability.level=%s" (default "generally-available" $inner.stabilityLevel)) }}
{{- $name := printf "%s-alloy" (include "flamelake.fullname" .) }}
{{- if $plan.isCluster }}
{{- $args = concat $args (list "--server.http.listen-addr=0.0.0.0:12345" "--cluster.enabled=true" (printf "--cluster.name=%s.%s" $name .Release.Namespace) (printf "--cluster.join-addresses=%s-cluster" $name)) }}
{{- end }}
{{- include "flamelake.agent" (dict "root" . "agent" "alloy" "values" $own "image" $own.image
  "usesEbpf" $own.ebpf "file" $plan.file "config" $config "configMap" $plan.configMap "env" $inner.extraEnv "args" $args
  "nodeVariables" (list "HOSTNAME" "K8S_NODE_NAME") "isUsersConfig" $plan.isUsersConfig "replicas" $plan.replicas "peerPort" (ternary 12345 0 $plan.isCluster)) }}
{{- if $plan.isCluster }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-cluster
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (include "flamelake.agentSelector" (dict "root" . "agent" "alloy") | fromYaml) (include "flamelake.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "flamelake.agentSelector" (dict "root" . "agent" "alloy") | nindent 4 }}
  ports: [{name: peers, port: 12345}]
{{- end }}
{{- end }}
