{{/* The certificate of the members. The internal port admits every certificate of its CA, so that CA is never shared with others. */}}
{{- include "flamelake.adopt" . }}
{{- if .Values.tls.internal.certManager.enabled }}
{{- $own := include "flamelake.tlsOf" (dict "root" . "port" "internal") | fromJson }}
{{- $full := include "flamelake.fullname" . }}
{{- include "flamelake.certificate" (dict "root" . "name" (print $full "-internal") "commonName" (print $full "-member") "secret" $own.existingSecret "dnsNames" (list $own.serverName)) }}
{{- end }}
