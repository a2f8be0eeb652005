{{/* One address for all roles: an nginx that is either the gateway, or the authProxy, which also checks users. */}}
{{- include "flamelake.adopt" . }}
{{- $hasUsers := .Values.authProxy.enabled }}
{{- if or $hasUsers (include "flamelake.gateway" .) }}
{{- $component := ternary "auth-proxy" "gateway" $hasUsers }}
{{- $name := printf "%s-%s" (include "flamelake.fullname" .) $component }}
{{- $own := ternary .Values.authProxy .Values.gateway $hasUsers }}
{{- $tls := .Values.tls.public }}
{{- $scheme := include "flamelake.scheme" (dict "root" . "port" "http") }}
{{- $hasTls := and (not $hasUsers) (eq $scheme "HTTPS") }}
{{- if and $hasTls (not $tls.existingSecret) }}{{ fail "the gateway needs the certificate of the public port: set it in tls.public, or set gateway.enabled=false" }}{{ end }}
{{- if and $hasTls (eq $tls.clientAuth "require") }}{{ fail "the gateway cannot forward client certificates (tls.public.clientAuth: require): set gateway.enabled=false" }}{{ end }}
{{- /* The network policy lets clients reach the servers' port only if there is no authProxy. */}}
{{- $port := ternary 8080 4040 $hasUsers }}
{{- /* Without reuseport, one worker would accept nearly all connections. */}}
{{- $listen := printf "%d%s reuseport backlog=4096" $port (ternary " ssl" "" $hasTls) }}
{{- $config := include "flamelake.nginx" (dict "root" . "name" $name "hasUsers" $hasUsers "hasTls" $hasTls "listen" $listen) }}
{{- $probe := dict "path" "/proxy-health" "port" "http" "scheme" (ternary "HTTPS" "HTTP" $hasTls) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
data:
  nginx.conf: | {{- $config | nindent 4 }}
  start.sh: | {{- .Files.Get "files/proxy-start.sh" | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  replicas: {{ $own.replicaCount }}
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  template:
    metadata:
      labels:
        {{- include "flamelake.selector" . | nindent 8 }}
        app.kubernetes.io/component: {{ $component }}
      annotations:
        checksum/config: {{ sha256sum $config }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "flamelake.placement" (dict "root" .) | nindent 6 }}
      securityContext: {{- toYaml .Values.flamelake.podSecurityContext | nindent 8 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "flamelake.selector" . | nindent 14 }}
              app.kubernetes.io/component: {{ $component }}
      containers:
        - name: nginx
          image: {{ include "flamelake.otherImage" (dict "root" . "image" $own.image) }}
          terminationMessagePolicy: FallbackToLogsOnError
          command: [sh, /etc/nginx/flamelake/start.sh, "listen [::]:{{ $listen }};"]
          securityContext: {{- toYaml .Values.flamelake.securityContext | nindent 12 }}
          ports: [{name: http, containerPort: {{ $port }}}]
          readinessProbe: {httpGet: {{ toJson $probe }}}
          livenessProbe: {httpGet: {{ toJson $probe }}, failureThreshold: 6}
          {{- if and (gt (int .Values.flamelake.preStopSleepSeconds) 0) (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          lifecycle: {preStop: {sleep: {seconds: {{ int .Values.flamelake.preStopSleepSeconds }}}}}
          {{- end }}
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/nginx/flamelake, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if $hasUsers }}
            - {name: users, mountPath: /etc/nginx/users, readOnly: true}
            {{- else if $hasTls }}
            - {name: tls, mountPath: /etc/nginx/tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- if $hasUsers }}
        - {name: users, secret: {secretName: {{ $own.existingSecret.name }}, items: [{key: {{ $own.existingSecret.key }}, path: htpasswd}]}}
        {{- else if $hasTls }}
        - {name: tls, secret: {secretName: {{ $tls.existingSecret }}}}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "flamelake.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
  ports: [{name: http, port: {{ .Values.flamelake.service.port }}, targetPort: http{{ if $hasTls }}, appProtocol: https{{ end }}}]
{{- if gt (int $own.replicaCount) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
{{- end }}
{{- end }}
