{{/* An agent on every node, with its configuration, its right to list pods, and its network policy. It has a name label of its own, so that
the policy of the servers does not cut it off from the API of Kubernetes.
Called with {root, agent, values, file, config, args, image, usesEbpf}, and perhaps {env, configMap, nodeVariables, isUsersConfig, peerPort}.
With `replicas`, it runs that number of pods instead of one on every node. */}}
{{- define "flamelake.agent" -}}
{{- $root := .root -}}{{- $own := .values -}}
{{- $name := printf "%s-%s" (include "flamelake.fullname" $root) .agent -}}
{{- $selector := include "flamelake.agentSelector" . | fromYaml -}}
{{- $labels := merge (deepCopy $selector) (include "flamelake.labels" $root | fromYaml) -}}
{{- $metadata := dict "name" $name "namespace" $root.Release.Namespace "labels" $labels -}}
{{- $clusterName := printf "%s-%s" $name $root.Release.Namespace -}}
{{- $client := fromYaml (include "flamelake.client" (dict "root" $root "values" $own)) -}}
{{- if and $root.Values.tokens.existingSecret.name (not $own.token.existingSecret.name) }}{{ fail (printf "the agent needs a token that may push: set %s.token.existingSecret.name" .agent) }}{{ end -}}
{{- if and $root.Values.tls.public.existingSecret (eq $root.Values.tls.public.clientAuth "require") (not $own.clientCertificate.existingSecret.name) }}{{ fail (printf "the agent needs a certificate: set %s.clientCertificate.existingSecret.name" .agent) }}{{ end -}}
{{- if not .replicas }}{{ include "flamelake.checkNodes" (dict "root" .root "agent" .agent "usesEbpf" .usesEbpf "isPrivileged" (and .usesEbpf (not $own.securityContext))) }}{{ end -}}
{{- $givenEnv := default list .env -}}
{{- $givenNames := list -}}
{{- range $givenEnv }}{{ $givenNames = append $givenNames .name }}{{ end -}}
{{- $env := list -}}
{{- range prepend (default list .nodeVariables) "NODE_NAME" -}}
{{- if not (has . $givenNames) }}{{ $env = append $env (dict "name" . "valueFrom" (dict "fieldRef" (dict "fieldPath" "spec.nodeName"))) }}{{ end -}}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml (dict "name" $clusterName "labels" $labels) | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [pods, namespaces], verbs: [get, list, watch]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get, list, watch]}
  - {apiGroups: [batch], resources: [jobs], verbs: [get, list, watch]}
  {{- if .isUsersConfig }}
  - {apiGroups: [""], resources: [nodes, services, endpoints], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- toYaml (dict "name" $clusterName "labels" $labels) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $clusterName }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ $root.Release.Namespace }}}]
{{- if not .configMap }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- toYaml $metadata | nindent 2 }}
data: {{- toYaml (dict .file .config) | nindent 2 }}
{{- end }}
---
apiVersion: apps/v1
kind: {{ if .replicas }}Deployment{{ else }}DaemonSet{{ end }}
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  {{- if .replicas }}
  replicas: {{ .replicas }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 10%}}
  {{- end }}
  template:
    metadata:
      labels: {{- toYaml (merge (deepCopy $selector) $own.podLabels) | nindent 8 }}
      annotations: {{- toYaml (merge (dict "checksum/config" (sha256sum .config)) $own.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- /* The servers may be confined to a pool of nodes, but the agent belongs on all. */}}
      nodeSelector: {{- toYaml (merge (dict "kubernetes.io/os" "linux") $own.nodeSelector) | nindent 8 }}
      tolerations: {{- toYaml $own.tolerations | nindent 8 }}
      {{- if $own.affinity }}
      affinity: {{- toYaml $own.affinity | nindent 8 }}
      {{- else if not .replicas }}
      # On virtual nodes, such as those of Fargate, the pods of a DaemonSet would stay Pending.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
                  - {key: type, operator: NotIn, values: [virtual-kubelet]}
      {{- end }}
      {{- with $root.Values.global.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $own.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- if .usesEbpf }}
      hostPID: true
      {{- else }}
      securityContext: {{- toYaml $root.Values.flamelake.podSecurityContext | nindent 8 }}
      {{- end }}
      containers:
        - name: {{ .agent }}
          image: {{ include "flamelake.otherImage" (dict "root" $root "image" .image) }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- toYaml (default (ternary (dict "privileged" true "runAsUser" 0) $root.Values.flamelake.securityContext .usesEbpf) $own.securityContext) | nindent 12 }}
          args: {{- toYaml .args | nindent 12 }}
          env: {{- include "flamelake.env" (concat $env $client.env $givenEnv) | nindent 12 }}
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/agent, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if .usesEbpf }}
            - {name: tracing, mountPath: /sys/kernel/tracing, readOnly: true}
            {{- end }}
            {{- with $client.mounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: config, configMap: {name: {{ default $name .configMap }}}}
        - {name: tmp, emptyDir: {}}
        {{- if .usesEbpf }}
        - {name: tracing, hostPath: {path: /sys/kernel/tracing}}
        {{- end }}
        {{- with $client.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- if $root.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- with .peerPort }}
  ingress:
    - from: [{podSelector: {matchLabels: {{ toJson $selector }}}}]
      ports: [{port: {{ . }}}]
  {{- end }}
  egress:
    {{- include "flamelake.platformEgress" $root | nindent 4 }}
    # The API of Kubernetes has no labels to select it by.
    - ports: [{port: 443}, {port: 6443}]
    {{- if eq .agent "alloy" }}
    # The servers, and the pods that it scrapes.
    - to: [{namespaceSelector: {}}]
    {{- else }}
    - to: [{podSelector: {matchLabels: {{ include "flamelake.selector" $root | fromYaml | toJson }}}}]
      ports: [{port: 4040}]
    {{- end }}
{{- end }}
{{- end }}

{{/* Called with {root, agent}. */}}
{{- define "flamelake.agentSelector" -}}
app.kubernetes.io/name: {{ include "flamelake.name" .root }}-{{ .agent }}
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .agent }}
{{- end }}
