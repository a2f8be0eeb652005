{{/* The ways into the cluster from outside: an Ingress, or a route of the Gateway API. With the authProxy, all their paths lead to it. */}}
{{- include "flamelake.adopt" . }}
{{- $full := include "flamelake.fullname" . }}
{{- $proxy := ternary (printf "%s-auth-proxy" $full) "" .Values.authProxy.enabled }}
{{- $query := default (include "flamelake.queryService" .) $proxy }}
{{- $routes := list }}
{{- /* `/` has rules of its own below, because `exposeAll` changes what it matches. */}}
{{- range (include "flamelake.routes" . | fromJson).routes }}
{{- if ne .path "/" }}{{ $routes = append $routes (set . "service" (default .service $proxy)) }}{{ end }}
{{- end }}
{{- $port := .Values.flamelake.service.port }}
{{- $timeout := int .Values.ingress.timeoutSeconds }}
{{- $isTls := eq (include "flamelake.scheme" (dict "root" . "port" "http")) "HTTPS" }}
{{- $hasGrpc := and .Values.ingress.enabled .Values.ingress.grpc (not .Values.authProxy.enabled) }}
{{- if .Values.ingress.enabled }}
{{- /* Those of ingress-nginx; other controllers ignore them. What is given wins. */}}
{{- $limits := dict "nginx.ingress.kubernetes.io/proxy-body-size" .Values.ingress.bodySizeMax
  "nginx.ingress.kubernetes.io/proxy-read-timeout" (toString $timeout) "nginx.ingress.kubernetes.io/proxy-send-timeout" (toString $timeout) }}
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
          {{- range $routes }}
          {{- $isInGrpcIngress := and $hasGrpc .isGrpc }}
          {{- $isCovered := and $.Values.ingress.exposeAll (eq .role "querier") }}
          {{- if not (or $isInGrpcIngress $isCovered) }}
          {{- include "flamelake.ingressPath" (dict "root" $ "path" .path "service" .service "port" "http") | trim | nindent 10 }}
          {{- end }}
          {{- end }}
          - {path: /, pathType: {{ ternary $.Values.ingress.pathType "Exact" $.Values.ingress.exposeAll }}, backend: {service: {name: {{ $query }}, port: {name: http}}}}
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
          {{- range $routes }}
          {{- if .isGrpc }}
          {{- include "flamelake.ingressPath" (dict "root" $ "path" .path "service" .service "port" "h2c") | trim | nindent 10 }}
          {{- end }}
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
    {{- range $role := list "distributor" "compactor" "querier" }}
    {{- range $isLong := list false true }}
    {{- $own := list }}
    {{- range $routes }}{{ if and (eq .role $role) (eq .isLong $isLong) }}{{ $own = append $own . }}{{ end }}{{ end }}
    {{- /* The rule for `/` below covers these. */}}
    {{- if and $.Values.route.exposeAll (eq $role "querier") (not $isLong) }}{{ $own = list }}{{ end }}
    {{- /* Older gateways accept at most eight matches per rule. */}}
    {{- range $part := chunk 8 $own }}
    - matches:
        {{- range $part }}
        - path: {type: PathPrefix, value: {{ trimSuffix "/" .path }}}
        {{- end }}
      backendRefs: [{name: {{ (first $part).service }}, port: {{ $port }}}]
      {{- include "flamelake.routeTimeouts" (dict "root" $ "isLong" $isLong) }}
    {{- end }}
    {{- end }}
    {{- end }}
    - matches: [{path: {type: {{ ternary "PathPrefix" "Exact" .Values.route.exposeAll }}, value: /}}]
      backendRefs: [{name: {{ $query }}, port: {{ $port }}}]
      {{- include "flamelake.routeTimeouts" (dict "root" $ "isLong" false) }}
    {{- if and .Values.route.grpc (not .Values.authProxy.enabled) }}
    {{- /* A GRPCRoute may not share its host names with an HTTPRoute, and Connect has the same paths. So the content type decides. */}}
    {{- range $route := $routes }}
    {{- if regexMatch `^/(push|opentelemetry|querier)\.` .path }}
    - matches:
        {{- range $type := list "application/grpc" "application/grpc+proto" }}
        - {path: {type: PathPrefix, value: {{ trimSuffix "/" $route.path }}}, headers: [{name: content-type, value: {{ $type }}}]}
        {{- end }}
      backendRefs: [{name: {{ .service }}, port: 4042}]
      {{- include "flamelake.routeTimeouts" (dict "root" $ "isLong" .isLong) }}
    {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
