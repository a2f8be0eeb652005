{{/* Ingesters in zones are updated one zone after the other. Only Helm writes their StatefulSets, because Helm 4 refuses to apply a field that
another client has changed. The StatefulSets therefore use OnDelete, and a hook deletes the outdated pods in order. */}}

{{/* Whether the hook updates the zones: a word, or nothing. */}}
{{- define "flamelake.zonesInOrder" -}}
{{- $ingester := mergeOverwrite (dict "updateStrategy" .Values.flamelake.updateStrategy) (pick .Values.flamelake.components.ingester "updateStrategy") -}}
{{- if and .Values.architecture.zones .Values.architecture.zoneRollout.enabled (eq $ingester.updateStrategy "RollingUpdate") }}yes{{ end -}}
{{- end }}

{{/* The annotations of an object whose health must not hold up the zones. Argo CD starts a sync wave only when all earlier ones are healthy.
It calls a CronJob degraded after a failed run, and an autoscaler as long as it lacks metrics. */}}
{{- define "flamelake.waveAfterZones" -}}
{{- with .Values.architecture.zones }}annotations: {argocd.argoproj.io/sync-wave: {{ len . | quote }}}{{ end -}}
{{- end }}

{{/* kubectl supports only clusters within one minor version of its own, so its tag follows the cluster. The first image is that of 1.28. */}}
{{- define "flamelake.kubectlImage" -}}
{{- $image := deepCopy .Values.architecture.zoneRollout.image -}}
{{- if and (kindIs "map" $image) (not $image.tag) -}}
{{- $_ := set $image "tag" (printf "v1.%d.0" (max 28 (semver .Capabilities.KubeVersion.Version).Minor)) -}}
{{- end -}}
{{- include "flamelake.otherImage" (dict "root" . "image" $image) -}}
{{- end }}

{{/* The labels of a pod that runs kubectl. Without the name label, the network policy does not select it, so it can reach the API server.
Called with {root, component}. */}}
{{- define "flamelake.kubectlLabels" -}}
{{- $own := dict "app.kubernetes.io/instance" .root.Release.Name "app.kubernetes.io/component" .component -}}
{{- merge $own (default dict .root.Values.architecture.zoneRollout.podLabels) | toYaml -}}
{{- end }}

{{/* The value of the label flamelake/revision, which changes whenever the pod of a workload does. Called with {root, name, w}. */}}
{{- define "flamelake.revision" -}}
{{- printf "r%s" (include "flamelake.pod" (pick . "root" "name" "w") | sha256sum | trunc 12) -}}
{{- end }}

{{/* The spec of a pod that runs kubectl once for each step, in order. The image has no shell, so all steps but the last are init containers.
Called with {root, restartPolicy, steps: [{name, args}]}. */}}
{{- define "flamelake.kubectlPod" -}}
{{- $root := .root -}}{{- $rollout := $root.Values.architecture.zoneRollout -}}
{{- $common := dict "image" (include "flamelake.kubectlImage" $root)
  "securityContext" $root.Values.flamelake.securityContext "resources" $rollout.resources "terminationMessagePolicy" "FallbackToLogsOnError"
  "volumeMounts" (list (dict "name" "token" "mountPath" "/var/run/secrets/kubernetes.io/serviceaccount" "readOnly" true)) -}}
{{- $containers := list -}}
{{- range .steps }}{{ $containers = append $containers (merge (deepCopy .) $common) }}{{ end -}}
restartPolicy: {{ .restartPolicy }}
serviceAccountName: {{ include "flamelake.fullname" $root }}-zones
automountServiceAccountToken: false
enableServiceLinks: false
{{- include "flamelake.placement" (dict "root" $root) | nindent 0 }}
securityContext: {{- toYaml $root.Values.flamelake.podSecurityContext | nindent 2 }}
{{- with initial $containers }}
initContainers: {{- toYaml . | nindent 2 }}
{{- end }}
containers: {{- toYaml (list (last $containers)) | nindent 2 }}
volumes:
  # The token of this pod alone, as automounting would put it there.
  - name: token
    projected:
      sources:
        - serviceAccountToken: {path: token, expirationSeconds: 3600}
        - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
{{- end }}

{{/* A hook that runs such a pod. If it fails, so does the command of Helm, and the job stays for a day. Called with {root, name, events, steps}. */}}
{{- define "flamelake.zonesHook" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "flamelake.fullname" .root }}-{{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{- include "flamelake.kubectlLabels" (dict "root" .root "component" "zones") | nindent 8 }}
      {{- with .root.Values.architecture.zoneRollout.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec: {{- include "flamelake.kubectlPod" (dict "root" .root "restartPolicy" "OnFailure" "steps" .steps) | nindent 6 }}
{{- end }}
