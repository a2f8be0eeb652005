{{/* The values of tls.PORT as JSON, with the Secret that cert-manager creates as existingSecret. Called with {root, port}. */}}
{{- define "flamelake.tlsOf" -}}
{{- $own := deepCopy (get .root.Values.tls .port) -}}
{{- if dig "certManager" "enabled" false $own -}}
{{- $name := printf "%s-internal" (include "flamelake.fullname" .root) -}}
{{- $_ := mergeOverwrite $own (dict "existingSecret" (print $name "-tls") "serverName" (default $name $own.serverName) "keys" (dict "cert" "tls.crt" "key" "tls.key" "ca" "ca.crt")) -}}
{{- end -}}
{{- toJson $own -}}
{{- end }}

{{/* Whether the internal port requires a certificate of the user's CA: a word, or nothing. Called with the server's configuration. */}}
{{- define "flamelake.requiresMemberCertificates" -}}
{{- if and (eq (dig "server" "grpc-tls-client-auth" "" . | toString | lower) "require") (ne (dig "rpc" "tls-optional" "" . | toString) "true") }}yes{{ end -}}
{{- end }}

{{/* A Secret with a certificate for both servers and clients, which is kept over upgrades. The key of its CA is thrown away.
Called with {root, commonName, secret, dnsNames}. */}}
{{- define "flamelake.generatedCertificate" -}}
{{- $data := (lookup "v1" "Secret" .root.Release.Namespace .secret).data }}
{{- if not $data }}
{{- $days := 3650 }}
{{- $ca := genCA (print .commonName "-ca") $days }}
{{- $own := genSignedCert .commonName list .dnsNames $days $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $own.Cert) "tls.key" (b64enc $own.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .secret }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}

{{/* A certificate from cert-manager for both servers and clients. Without issuerRef, it gets a CA of its own.
Called with {root, name, commonName, secret, dnsNames, issuerRef}. */}}
{{- define "flamelake.certificate" -}}
{{- $name := .name }}
{{- $issuer := .issuerRef }}
{{- if not $issuer }}
{{- $issuer = dict "name" (printf "%s-ca" $name) "kind" "Issuer" }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-root
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
spec:
  isCA: true
  commonName: {{ $name }}
  secretName: {{ $name }}-ca
  # etcd reads its CA only at startup. The key stays at a renewal, so that old and new certificates trust each other.
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-root, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
spec: {ca: {secretName: {{ $name }}-ca}}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- include "flamelake.labels" .root | nindent 4 }}
spec:
  secretName: {{ .secret }}
  commonName: {{ .commonName }}
  privateKey: {algorithm: ECDSA, size: 256}
  usages: [digital signature, server auth, client auth]
  dnsNames: {{- toYaml .dnsNames | nindent 4 }}
  issuerRef: {{- toYaml $issuer | nindent 4 }}
{{- end }}
