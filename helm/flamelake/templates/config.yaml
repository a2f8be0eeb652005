{{- include "flamelake.adopt" . }}
{{- include "flamelake.check" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flamelake.fullname" . }}-config
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
data:
  flamelake.yaml: |
    {{- include "flamelake.config" . | nindent 4 }}
---
# The server reloads these limits, so they are not part of the checksum of the pods: changing a limit does not restart anything.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flamelake.fullname" . }}-overrides
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
data:
  overrides.yaml: |
    {{- include "flamelake.overrides" . | nindent 4 }}
