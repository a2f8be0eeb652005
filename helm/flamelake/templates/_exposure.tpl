{{/* The warnings of NOTES.txt about what other pods can do, and about protections that the chart cannot check. */}}
{{- define "flamelake.exposure" -}}
{{- $config := fromYaml (include "flamelake.config" .) }}
{{- $hasPolicy := .Values.networkPolicy.enabled }}
{{- $hasTokens := dig "auth" "tokens-file" "" $config }}
{{- $isCluster := include "flamelake.etcdEndpoints" . }}
{{- $open := list }}
{{- if not $hasTokens }}{{ $open = append $open "delete profiles and stop servers through the admin port. Set tokens.existingSecret." }}{{ end }}
{{- if and $isCluster (not (include "flamelake.requiresMemberCertificates" $config)) }}
{{- $remedy := ternary "When all pods have restarted, set tls.internal.optional=false." "Set tls.internal.certManager.enabled, in a running cluster first with tls.internal.optional." (not (empty .Values.tls.internal.optional)) }}
{{- $open = append $open (print "read and write as any tenant through the internal port. " $remedy) }}
{{- end }}
{{- if and .Values.authProxy.enabled (not $hasTokens) }}{{ $open = append $open "bypass authProxy, and choose any tenant." }}{{ end }}
{{- if .Values.trial.etcd.enabled }}{{ $open = append $open "change the list of members in the trial's etcd." }}{{ end }}
{{- with $open }}

WARNING: {{ if $hasPolicy }}unless your network plugin enforces network policies{{ else }}without networkPolicy.enabled{{ end }}, every pod can
{{- range . }}
  - {{ . }}
{{- end }}
{{ if $hasPolicy }}EKS does not by default, and Flannel never does. {{ if $.Values.tests.enabled }}`helm test` checks it. {{ end }}{{ end }}See docs/operations/kubernetes.md#close-the-ports.
{{- end }}
{{- if and $hasPolicy (not $hasTokens) (not .Values.networkPolicy.metrics) (or .Values.serviceMonitor.enabled .Values.podMonitor.enabled) }}

WARNING: a pod of any namespace reaches the admin port if it has the label app.kubernetes.io/name=prometheus. Name your Prometheus in networkPolicy.metrics.
{{- end }}
{{- $etcd := dig "ring" "etcd" dict $config }}
{{- if and $isCluster (not (include "flamelake.ownEtcd" .)) (not $etcd.username) (not (get $etcd "tls-cert-path")) }}

WARNING: the servers use etcd without a user or a client certificate, so everybody who reaches it can change the list of members.
The chart's network policy does not cover your etcd. Set externalEtcd.existingSecret or externalEtcd.tls.
{{- end }}
{{- if and .Values.etcd.enabled .Values.etcd.tls.certManager.issuerRef (not .Values.etcd.tls.existingSecret) }}

WARNING: etcd admits every certificate of the CA in etcd.tls.certManager.issuerRef. Make sure that other workloads cannot get one.
{{- end }}
{{- if and (ne .Values.tls.public.clientAuth "none") (not (dig "server" "http-tls-client-auth" "" $config)) }}

WARNING: tls.public.clientAuth has no effect without tls.public.existingSecret, so clients need no certificate.
{{- end }}
{{- if and (or .Values.ingress.enabled .Values.route.enabled (ne .Values.flamelake.service.type "ClusterIP")) (not $hasTokens) (not .Values.authProxy.enabled) (ne (dig "server" "http-tls-client-auth" "" $config) "require") }}

WARNING: the public port is published without tokens. Unless your own proxy authenticates clients, everybody who reaches it can push and query.
{{- end }}
{{- end }}
