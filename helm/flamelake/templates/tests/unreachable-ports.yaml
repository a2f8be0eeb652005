{{/* Kubernetes stores a network policy even if nothing enforces it. So `helm test` tries the ports from a pod that is not one of the release's. */}}
{{- include "flamelake.adopt" . }}
{{- if and .Values.tests.enabled .Values.networkPolicy.enabled }}
{{- $full := include "flamelake.fullname" . }}
{{- $outsider := include "flamelake.outsiderSelector" . | fromYaml }}
# The address of every ready server, because each node enforces the policy by itself.
apiVersion: v1
kind: Service
metadata:
  name: {{ $full }}-test-servers
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {flamelake/server: {{ quote .Release.Name }}}
  ports: [{name: http, port: 4040, appProtocol: {{ include "flamelake.scheme" (dict "root" . "port" "http") | lower }}}]
---
# The test may try every port, also in a namespace that denies outgoing traffic by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $full }}-test
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ toJson $outsider }}}
  policyTypes: [Egress]
  egress:
    {{- include "flamelake.platformEgress" . | nindent 4 }}
    - to: [{podSelector: {matchLabels: {flamelake/server: {{ quote .Release.Name }}}}}]
---
# Without --logs, Helm prints only the name of a failed pod. The pod stays out of service meshes, whose proxies accept every connection.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $full }}-test-network-policy-is-enforced
  namespace: {{ .Release.Namespace }}
  labels: {{- merge (dict "sidecar.istio.io/inject" "false" "istio.io/dataplane-mode" "none") $outsider (default dict .Values.tests.podLabels) | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
    {{- merge (dict "linkerd.io/inject" "disabled") (default dict .Values.tests.podAnnotations) | toYaml | nindent 4 }}
spec:
  activeDeadlineSeconds: 300
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- include "flamelake.placement" (dict "root" .) | nindent 2 }}
  securityContext: {{- toYaml .Values.flamelake.podSecurityContext | nindent 4 }}
  containers:
    - name: test
      image: {{ include "flamelake.image" . }}
      imagePullPolicy: {{ include "flamelake.pullPolicy" . }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- toYaml .Values.flamelake.securityContext | nindent 8 }}
      args:
        - canary
        - --url=http://{{ $full }}-test-servers:4040
        - --closed-ports=4041,9095
        # DNS may return the address of a stopped pod for 30 s.
        - --wait=45s
      resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
{{- end }}
