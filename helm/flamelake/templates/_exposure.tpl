{{/* The warnings of NOTES.txt about what other pods can do, and about protections that the chart cannot check. */}}
{{- define "flamelake.exposure" -}}
{{- $config := fromYaml (include "flamelake.config" .) }}
{{- $hasPolicy := .Values.networkPolicy.enabled }}
{{- $hasTokens := dig "auth" "tokens-file" "" $config }}
{{- $isCluster := include "flamelake.etcdEndpoints" . }}
{{- $open := list }}
{{- if .Values.authProxy.enabled }}{{ $open = append $open "bypass authProxy, and choose any tenant. Use tokens.existingSecret in its place." }}{{ end }}
{{- if and .Values.trial.etcd.enabled (not (include "flamelake.ownEtcdHasTls" .)) }}
{{- $open = append $open "change the list of members in the trial's etcd, which has no TLS. Uninstall the release and install it again with Helm, or use etcd.enabled." }}
{{- end }}
{{- with $open }}

WARNING: {{ if $hasPolicy }}unless your network plugin enforces network policies{{ else }}without networkPolicy.enabled{{ end }}, every pod can
{{- range . }}
  - {{ . }}
{{- end }}
{{ if $hasPolicy }}EKS does not by default, and Flannel never does. {{ if $.Values.tests.enabled }}`helm test` checks it. {{ end }}{{ end }}See docs/operations/kubernetes.md#close-the-ports.
{{- end }}
{{- if and (not $hasTokens) (eq (dig "auth" "open-admin" "" $config | toString) "true") }}

WARNING: with auth.open-admin, everybody who reaches the admin port can delete profiles and stop servers. Remove that key, or set tokens.existingSecret.
{{- end }}
{{- $etcd := dig "ring" "etcd" dict $config }}
{{- if and $isCluster (not (include "flamelake.ownEtcd" .)) (not $etcd.username) (not (get $etcd "tls-cert-path")) }}

WARNING: the servers use etcd without a user or a client certificate, so everybody who reaches it can change the list of members.
The chart's network policy does not cover your etcd. Set externalEtcd.existingSecret or externalEtcd.tls.
{{- end }}
{{- if and .Values.etcd.enabled .Values.etcd.tls.certManager.enabled .Values.etcd.tls.certManager.issuerRef }}

WARNING: etcd admits every certificate of the CA in etcd.tls.certManager.issuerRef. Make sure that other workloads cannot get one.
{{- end }}
{{- if and (or .Values.ingress.enabled .Values.route.enabled (ne .Values.flamelake.service.type "ClusterIP")) (not $hasTokens) (not .Values.authProxy.enabled) (ne (dig "server" "http-tls-client-auth" "" $config) "require") }}

WARNING: the public port is published without tokens. Unless your own proxy authenticates clients, everybody who reaches it can push and query.
{{- end }}
{{- end }}
