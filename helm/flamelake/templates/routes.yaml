{{/* Ways in: Ingress, Gateway routes, and the proxy that knows users. With the proxy everything goes to it. */}}
{{- include "flamelake.adopt" . }}
{{- $full := include "flamelake.fullname" . }}
{{- $proxy := printf "%s-auth-proxy" $full }}
{{- $push := ternary $proxy (include "flamelake.pushService" .) .Values.authProxy.enabled }}
{{- $query := ternary $proxy (include "flamelake.queryService" .) .Values.authProxy.enabled }}
{{- $pushPaths := list "/push.v1.PusherService/" "/ingest" "/pyroscope/ingest" "/otlp/" "/v1development/" "/opentelemetry.proto.collector.profiles.v1development.ProfilesService/" "/debuginfo.v1alpha1.DebuginfoService/" "/api/v1/discarded" "/api/v1/costs" "/api/v1/cardinality"
  "/profiling/" "/info" "/v0.4/traces" "/v0.5/traces" "/v0.6/stats" "/v0.7/config" "/v1.0/traces" "/telemetry/" "/debugger/" }}
{{- /* All that users call. The rest is for those who run the server: /metrics, /healthz. */}}
{{- $queryPaths := list "/querier.v1.QuerierService/" "/pyroscope/" "/prometheus/" "/api/v1/" "/mcp" "/settings.v1.SettingsService/" "/settings.v1.RecordingRulesService/"
  "/adhocprofiles.v1.AdHocProfileService/" "/vcs.v1.VCSService/" "/capabilities.v1.FeatureFlagsService/" "/status.v1.StatusService/" "/version.v1.Version/"
  "/auth/" "/assets/" "/icon.svg" "/explore" "/comparison" "/comparison-diff" "/ui" "/admin" "/ready" }}
{{- $grpcPaths := list "/opentelemetry.proto.collector.profiles.v1development.ProfilesService/" "/grpc.health.v1.Health/" "/grpc.reflection.v1.ServerReflection/" "/grpc.reflection.v1alpha.ServerReflection/" }}
{{- $port := .Values.flamelake.service.port }}
{{- $isTls := eq (include "flamelake.scheme" (dict "root" . "port" "http")) "HTTPS" }}
{{- $hasGrpc := and .Values.ingress.enabled .Values.ingress.grpc (not .Values.authProxy.enabled) }}
{{- if not $hasGrpc }}{{ $queryPaths = concat $queryPaths (without $grpcPaths (index $grpcPaths 0)) }}{{ end }}
{{- if .Values.ingress.enabled }}
{{- /* Those of ingress-nginx; other controllers ignore them. What is given wins. */}}
{{- $limits := dict "nginx.ingress.kubernetes.io/proxy-body-size" .Values.ingress.bodySizeMax
  "nginx.ingress.kubernetes.io/proxy-read-timeout" (toString .Values.ingress.timeoutSeconds) "nginx.ingress.kubernetes.io/proxy-send-timeout" (toString .Values.ingress.timeoutSeconds) }}
{{- $http := merge (deepCopy .Values.ingress.annotations) $limits (ternary (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") dict (and $isTls (not .Values.authProxy.enabled))) }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $full }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.ingress.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations: {{- toYaml $http | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $host := .Values.ingress.hosts }}
    - host: {{ $host | quote }}
      http:
        paths:
          {{- range $path := $pushPaths }}
          {{- if not (and $hasGrpc (has $path $grpcPaths)) }}
          {{- include "flamelake.ingressPath" (dict "root" $ "path" $path "service" $push "port" "http") | trim | nindent 10 }}
          {{- end }}
          {{- end }}
          {{- if $.Values.ingress.exposeAll }}
          - {path: /, pathType: {{ $.Values.ingress.pathType }}, backend: {service: {name: {{ $query }}, port: {name: http}}}}
          {{- else }}
          {{- range $path := $queryPaths }}
          {{- include "flamelake.ingressPath" (dict "root" $ "path" $path "service" $query "port" "http") | trim | nindent 10 }}
          {{- end }}
          - {path: /, pathType: Exact, backend: {service: {name: {{ $query }}, port: {name: http}}}}
          {{- end }}
    {{- end }}
{{- if $hasGrpc }}
---
# Services that are spoken to by gRPC alone. An ingress controller must be told so, for a whole Ingress.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $full }}-grpc
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.ingress.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations: {{- toYaml (merge (dict "nginx.ingress.kubernetes.io/backend-protocol" (ternary "GRPCS" "GRPC" $isTls)) (deepCopy .Values.ingress.annotations) $limits) | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .Values.ingress.tls }}
  tls: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- range $host := .Values.ingress.hosts }}
    - host: {{ $host | quote }}
      http:
        paths:
          {{- range $path := $grpcPaths }}
          {{- include "flamelake.ingressPath" (dict "root" $ "path" $path "service" (ternary $push $query (has $path $pushPaths)) "port" "h2c") | trim | nindent 10 }}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- if .Values.route.enabled }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $full }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "flamelake.labels" . | nindent 4 }}
    {{- with .Values.route.labels }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.route.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  parentRefs: {{- toYaml .Values.route.parentRefs | nindent 4 }}
  {{- with .Values.route.hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    {{- /* Older gateways take eight matches a rule. */}}
    {{- range $paths := chunk 8 $pushPaths }}
    - matches:
        {{- range $path := $paths }}
        - path: {type: PathPrefix, value: {{ trimSuffix "/" $path }}}
        {{- end }}
      backendRefs: [{name: {{ $push }}, port: {{ $port }}}]
    {{- end }}
    - matches: [{path: {type: {{ ternary "PathPrefix" "Exact" .Values.route.exposeAll }}, value: /}}]
      backendRefs: [{name: {{ $query }}, port: {{ $port }}}]
    {{- if not .Values.route.exposeAll }}
    {{- range $paths := chunk 8 $queryPaths }}
    - matches:
        {{- range $path := $paths }}
        - path: {type: PathPrefix, value: {{ trimSuffix "/" $path }}}
        {{- end }}
      backendRefs: [{name: {{ $query }}, port: {{ $port }}}]
    {{- end }}
    {{- end }}
    {{- if and .Values.route.grpc (not .Values.authProxy.enabled) }}
    {{- /* A GRPCRoute may not share its host names with an HTTPRoute, and Connect has the same paths. So the content type decides. */}}
    {{- range $path := list (first $pushPaths) (first $grpcPaths) (first $queryPaths) }}
    - matches:
        {{- range $type := list "application/grpc" "application/grpc+proto" }}
        - {path: {type: PathPrefix, value: {{ trimSuffix "/" $path }}}, headers: [{name: content-type, value: {{ $type }}}]}
        {{- end }}
      backendRefs: [{name: {{ ternary $push $query (has $path $pushPaths) }}, port: 4042}]
    {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.authProxy.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $proxy }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
data:
  # Only the public API is let through; the tenant is who logged in, whatever the client sent.
  nginx.conf: |
    pid /tmp/nginx.pid;
    events {}
    http {
      client_body_temp_path /tmp/body; proxy_temp_path /tmp/proxy; fastcgi_temp_path /tmp/f; uwsgi_temp_path /tmp/u; scgi_temp_path /tmp/s;
      client_max_body_size {{ .Values.authProxy.bodySizeMax }};
      client_header_timeout 10s; client_body_timeout 30s; proxy_read_timeout 150s; proxy_http_version 1.1; server_tokens off;
      server {
        listen 8080;
        include /tmp/listen-*.conf;
        http2 on;
        location = /auth-proxy-health { auth_basic off; return 200; }
        auth_basic "flamelake";
        auth_basic_user_file /etc/nginx/users/htpasswd;
        location ~ ^/((config|metrics|ring|ingester|debug|admin|api/v1/admin)(/|$)|api/v1/status/(?!buildinfo$)) { return 404; }
        location ^~ /debuginfo.v1alpha1.DebuginfoService/Upload/ {
          client_max_body_size 0; proxy_request_buffering off;
          proxy_set_header X-Scope-OrgID $remote_user; proxy_set_header Authorization "";
          proxy_pass http://{{ include "flamelake.pushService" . }}:{{ $port }};
        }
        location ~ ^/(push\.v1\.PusherService|opentelemetry\.proto\.collector|debuginfo\.v1alpha1\.DebuginfoService)\S*/ {
          error_page 418 = @push_grpc;
          if ($content_type ~ "^application/grpc($|\+proto)") { return 418; }
          proxy_set_header X-Scope-OrgID $remote_user; proxy_set_header Authorization "";
          proxy_pass http://{{ include "flamelake.pushService" . }}:{{ $port }};
        }
        location ~ ^/(ingest|pyroscope/ingest|profiling|info|v0[.]|v1[.]0|telemetry|debugger|otlp|v1development|api/v1/discarded|api/v1/costs|api/v1/cardinality) {
          proxy_set_header X-Scope-OrgID $remote_user; proxy_set_header Authorization "";
          proxy_pass http://{{ include "flamelake.pushService" . }}:{{ $port }};
        }
        location / {
          error_page 418 = @query_grpc;
          if ($content_type ~ "^application/grpc($|\+proto)") { return 418; }
          proxy_set_header X-Scope-OrgID $remote_user; proxy_set_header Authorization "";
          proxy_pass http://{{ include "flamelake.queryService" . }}:{{ $port }};
        }
        location @push_grpc {
          grpc_set_header X-Scope-OrgID $remote_user; grpc_set_header Authorization "";
          grpc_pass grpc://{{ include "flamelake.pushService" . }}:{{ $port }};
        }
        location @query_grpc {
          grpc_set_header X-Scope-OrgID $remote_user; grpc_set_header Authorization "";
          grpc_pass grpc://{{ include "flamelake.queryService" . }}:{{ $port }};
        }
      }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $proxy }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.authProxy.replicaCount }}
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: auth-proxy
  template:
    metadata:
      labels:
        {{- include "flamelake.selector" . | nindent 8 }}
        app.kubernetes.io/component: auth-proxy
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "flamelake.placement" (dict "root" .) | nindent 6 }}
      securityContext: {{- toYaml (merge (dict "runAsUser" 101 "runAsGroup" 101 "fsGroup" 101) (deepCopy .Values.flamelake.podSecurityContext)) | nindent 8 }}
      containers:
        - name: nginx
          image: {{ include "flamelake.otherImage" (dict "root" . "image" .Values.authProxy.image) }}
          terminationMessagePolicy: FallbackToLogsOnError
          # Both families, where the machine has the second.
          command: [sh, -c, "test ! -e /proc/net/if_inet6 || echo 'listen [::]:8080;' > /tmp/listen-6.conf; exec nginx -g 'daemon off;' -c /etc/nginx/flamelake/nginx.conf"]
          securityContext: {{- toYaml .Values.flamelake.securityContext | nindent 12 }}
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /auth-proxy-health, port: http}}
          livenessProbe: {httpGet: {path: /auth-proxy-health, port: http}, failureThreshold: 6}
          resources: {{- toYaml .Values.authProxy.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/nginx/flamelake, readOnly: true}
            - {name: users, mountPath: /etc/nginx/users, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: {{ $proxy }}}}
        - {name: users, secret: {secretName: {{ .Values.authProxy.existingSecret.name }}, items: [{key: {{ .Values.authProxy.existingSecret.key }}, path: htpasswd}]}}
        - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $proxy }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "flamelake.selector" . | nindent 4 }}
    app.kubernetes.io/component: auth-proxy
  ports: [{name: http, port: {{ $port }}, targetPort: http}]
{{- if gt (int .Values.authProxy.replicaCount) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $proxy }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: auth-proxy
{{- end }}
{{- end }}
