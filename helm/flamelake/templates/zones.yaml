{{/* Ingesters in zones: one disruption budget over all, and a rollout that takes one zone after the other. */}}
{{- include "flamelake.adopt" . }}
{{- $root := . }}
{{- $full := include "flamelake.fullname" . }}
{{- $zoned := dict }}
{{- range $name, $w := fromYaml (include "flamelake.workloads" .) }}{{ if $w.zone }}{{ $_ := set $zoned $name $w }}{{ end }}{{ end }}
{{- if $zoned }}
{{- $count := 0 }}{{ $budget := dict }}
{{- range $zoned }}{{ $count = add $count (ternary .autoscaling.maxReplicas .replicaCount .autoscaling.enabled) }}{{ $budget = .podDisruptionBudget }}{{ end }}
{{- if and $budget.enabled (gt (int $count) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $full }}-ingester
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ $budget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      flamelake/group: ingester
{{- end }}
{{- if include "flamelake.zonesInOrder" . }}
{{- $sets := list }}{{ $pods := list }}{{ $steps := list }}{{ $partitioned := list }}
{{- range $zone := .Values.architecture.zones }}
{{- $name := printf "ingester-zone-%s" $zone.name }}
{{- $w := get $zoned $name }}
{{- $set := include "flamelake.workloadName" (dict "root" $root "name" $name) }}
{{- $revision := include "flamelake.revision" (dict "root" $root "name" $name "w" $w) }}
{{- $sets = append $sets $set }}
{{- if eq (toString (dig "spec" "updateStrategy" "rollingUpdate" "partition" "" (lookup "apps/v1" "StatefulSet" $root.Release.Namespace $set))) "0" }}
{{- $partitioned = append $partitioned $set }}
{{- end }}
{{- $own := list }}
{{- range $i := until (int $w.replicaCount) }}
{{- $pod := printf "%s-%d" $set $i }}
{{- $pods = append $pods $pod }}{{ $own = append $own (printf "pod/%s" $pod) }}
{{- $steps = append $steps (dict "name" (printf "replace-%s-%d" $zone.name $i)
  "args" (list "delete" "pod" (printf "--field-selector=metadata.name=%s" $pod) (printf "--selector=flamelake/revision!=%s" $revision))) }}
{{- $steps = append $steps (dict "name" (printf "await-%s-%d" $zone.name $i) "args" (list "wait" "--for=condition=Ready" "--timeout=30m" (printf "pod/%s" $pod))) }}
{{- end }}
{{- if $own }}
{{- $steps = append $steps (dict "name" (printf "check-%s" $zone.name)
  "args" (concat (list "wait" (printf "--for=jsonpath={.metadata.labels.flamelake/revision}=%s" $revision) "--timeout=10s") $own)) }}
{{- if $root.Values.tests.enabled }}
---
# `helm test` fails while a pod of this zone is outdated, for example after `--no-hooks` or `kubectl rollout restart`.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $full }}-test-zone-{{ $zone.name }}-is-updated
  namespace: {{ $root.Release.Namespace }}
  labels: {{- include "flamelake.kubectlLabels" (dict "root" $root "component" "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    {{- with $root.Values.architecture.zoneRollout.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
{{- $args := list "wait" (printf "--for=jsonpath={.status.updatedReplicas}=%d" (int $w.replicaCount)) "--timeout=10s" (printf "statefulset/%s" $set) }}
spec: {{- include "flamelake.kubectlPod" (dict "root" $root "restartPolicy" "Never" "steps" (list (dict "name" "test" "args" $args))) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- if $steps }}
---
{{ include "flamelake.zonesHook" (dict "root" . "name" "zones" "events" "post-upgrade,post-rollback" "steps" $steps) }}
{{- end }}
{{- /* The job of earlier charts set `partition`. Helm 4 cannot remove that field, and Kubernetes refuses it beside OnDelete. This hook runs
once, while the Role of the earlier chart still permits the patch. */}}
{{- if $partitioned }}
{{- $args := concat (list "patch" "statefulset") $partitioned (list "--patch={\"spec\": {\"updateStrategy\": {\"rollingUpdate\": null}}}") }}
{{- range (lookup "rbac.authorization.k8s.io/v1" "Role" .Release.Namespace (printf "%s-zones" $full)).rules }}
{{- if has "patch" .verbs }}
---
{{ include "flamelake.zonesHook" (dict "root" $root "name" "zones-handover" "events" "pre-upgrade" "steps" (list (dict "name" "remove-partition" "args" $args))) }}
{{- end }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $full }}-zones
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $full }}-zones
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: {{- toYaml $sets | nindent 6 }}
    verbs: [get, list, watch]
  {{- /* An empty list of names would permit all pods. */}}
  {{- with $pods }}
  - apiGroups: [""]
    resources: [pods]
    resourceNames: {{- toYaml . | nindent 6 }}
    verbs: [get, list, watch, delete]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $full }}-zones
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $full }}-zones}
subjects: [{kind: ServiceAccount, name: {{ $full }}-zones, namespace: {{ .Release.Namespace }}}]
{{- end }}
{{- end }}
