{{/* The table of files/routes.txt, from which every way into the cluster is made. */}}

{{/* The services that take pushes and answer queries. */}}
{{- define "flamelake.pushService" -}}
{{ include "flamelake.serviceOf" (dict "root" . "role" "distributor") }}
{{- end }}
{{- define "flamelake.queryService" -}}
{{ include "flamelake.serviceOf" (dict "root" . "role" "querier") }}
{{- end }}

{{/* The service of the workload that runs a role. Called with {root, role}. */}}
{{- define "flamelake.serviceOf" -}}
{{- $values := .root.Values -}}
{{- $group := get (dict "distributor" "write" "querier" "read" "compactor" "backend") .role -}}
{{- include "flamelake.fullname" .root -}}
{{- if $values.architecture.microservices.enabled }}-{{ ternary $group .role (get $values.flamelake.components $group).enabled }}{{ end -}}
{{- end }}

{{/* The paths that clients may call, as {routes: [{path, role, service, isGrpc, isLong}]}. The querier also gets the paths that any process serves. */}}
{{- define "flamelake.routes" -}}
{{- $routes := list -}}
{{- $components := .Values.flamelake.components -}}
{{- $hasCompactor := or (not .Values.architecture.microservices.enabled) $components.compactor.enabled $components.backend.enabled -}}
{{- range $line := .Files.Lines "files/routes.txt" -}}
{{- $words := splitList " " $line -}}
{{- if and $line (not (hasPrefix "#" $line)) (not (has "operators" $words)) -}}
{{- $role := first $words | replace "any" "querier" -}}
{{- if or $hasCompactor (ne $role "compactor") -}}
{{- $service := include "flamelake.serviceOf" (dict "root" $ "role" $role) -}}
{{- $routes = append $routes (dict "path" (index $words 1) "role" $role "service" $service "isGrpc" (has "grpc" $words) "isLong" (has "long" $words)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- dict "routes" $routes | toJson -}}
{{- end }}

{{/* Not empty if the HTTPRoute gets timeouts. GKE's gateway rejects a route that has any, and Helm does not notice that. */}}
{{- define "flamelake.routeHasTimeouts" -}}
{{- $wanted := toString .Values.route.timeouts -}}
{{- if or (eq $wanted "true") (and (eq $wanted "auto") (not (include "flamelake.isGke" .))) }}true{{ end -}}
{{- end }}

{{/* The timeout of a rule of the HTTPRoute, without which Envoy ends a request after 15 s. It covers the whole request, whereas that of the Ingress
covers only a silence, so long requests get the server's hour. The API takes five digits at most. Called with {root, isLong}. */}}
{{- define "flamelake.routeTimeouts" -}}
{{- $seconds := int .root.Values.ingress.timeoutSeconds -}}
{{- if and .isLong $seconds }}{{ $seconds = max $seconds 3600 }}{{ end -}}
{{- if include "flamelake.routeHasTimeouts" .root }}
      timeouts: {request: {{ min $seconds 99999 }}s}
{{- end -}}
{{- end }}

{{/* The service of the gateway, or nothing if there is none. A single kind of process needs none, and the authProxy does its work too. */}}
{{- define "flamelake.gateway" -}}
{{- if and .Values.gateway.enabled .Values.architecture.microservices.enabled (not .Values.authProxy.enabled) -}}
{{ include "flamelake.fullname" . }}-gateway
{{- end -}}
{{- end }}

{{/* The services at which clients push and query, as {push, query}. With a gateway, both are the gateway. */}}
{{- define "flamelake.entrances" -}}
{{- $gateway := include "flamelake.gateway" . -}}
{{- dict "push" (default (include "flamelake.pushService" .) $gateway) "query" (default (include "flamelake.queryService" .) $gateway) | toJson -}}
{{- end }}
