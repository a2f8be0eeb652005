{{/* Runs `flamelake admin backup` on a schedule, and provides the Job for restores. Their pod is that of a server, so it has the same
configuration, identity and secrets. */}}
{{- include "flamelake.adopt" . }}
{{- if .Values.backup.enabled }}
{{- $own := .Values.backup }}
{{- $name := printf "%s-backup" (include "flamelake.fullname" . | trunc 45 | trimSuffix "-") }}
{{- if has (include "flamelake.backend" .) (list "filesystem" "in-memory") }}
{{- fail "backup.enabled requires a bucket, because another pod cannot mount the server's volume: take snapshots of that volume instead" }}
{{- end }}
{{- if not (or $own.to $own.existingSecret.name) }}
{{- fail "backup.enabled requires the place of the backup: set backup.to, or backup.existingSecret.name" }}
{{- end }}
{{- /* These flags locate the storage and the backup, for both commands. */}}
{{- $args := list "--config.file=/etc/flamelake/config/flamelake.yaml" }}
{{- $args = concat $args (include "flamelake.flags" (dict "prefix" "" "values" .Values.flamelake.extraArgs) | fromJson).flags }}
{{- $args = concat $args (include "flamelake.flags" (dict "prefix" "backup." "values" $own.to) | fromJson).flags }}
{{- range $key, $_ := $own.to }}
{{- if has (printf "storage.%s" $key | replace "_" "-") ($.Files.Lines "files/secret-keys.txt") }}
{{- fail (printf "backup.to.%s would be readable in the CronJob: put it into the file of backup.existingSecret" $key) }}
{{- end }}
{{- end }}
{{- $w := deepCopy (omit .Values.flamelake "components" "structuredConfig" "tenantOverrides") }}
{{- $_ := set $w "target" "compactor" }}
{{- $_ := set $w "persistence" (dict "enabled" false) }}
{{- $_ := set $w "resources" $own.resources }}
{{- range $key := list "podAnnotations" "podLabels" }}{{ $_ := set $w $key (merge (dict) (default dict (get $own $key)) (default dict (get $w $key))) }}{{ end }}
{{- $pod := fromYaml (include "flamelake.pod" (dict "root" . "name" "backup" "w" $w)) }}
{{- $container := omit (first $pod.spec.containers) "ports" "startupProbe" "livenessProbe" "readinessProbe" "lifecycle" }}
{{- $volumes := concat $pod.spec.volumes $own.extraVolumes }}
{{- $mounts := concat $container.volumeMounts $own.extraVolumeMounts }}
{{- with $own.existingSecret.name }}
{{- $args = append $args (printf "--backup.config.file=/etc/flamelake/backup/%s" $own.existingSecret.key) }}
{{- $volumes = append $volumes (dict "name" "backup-config" "secret" (dict "secretName" .)) }}
{{- $mounts = append $mounts (dict "name" "backup-config" "mountPath" "/etc/flamelake/backup" "readOnly" true) }}
{{- end }}
{{- $_ := set $container "volumeMounts" $mounts }}
{{- $words := concat (list "admin" "backup") $own.tenants }}
{{- with $own.keep }}{{ $words = append $words (printf "--keep=%s" .) }}{{ end }}
{{- $backup := merge (dict "args" (concat $words $args)) $container }}
{{- /* The runbook replaces the command. This one changes nothing, in case the Job is started as it is. */}}
{{- $restore := merge (dict "command" (list "flamelake" "admin" "snapshots") "args" $args) $container }}
{{- $spec := omit $pod.spec "topologySpreadConstraints" "terminationGracePeriodSeconds" }}
{{- $_ := set (set $spec "volumes" $volumes) "restartPolicy" "Never" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
  {{- include "flamelake.waveAfterZones" . | nindent 2 }}
spec:
  schedule: {{ quote $own.schedule }}
  {{- if .Values.architecture.stopped }}
  suspend: true
  {{- end }}
  # Only one run at a time can write to a backup.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      {{- with $own.activeDeadlineSeconds }}
      activeDeadlineSeconds: {{ int . }}
      {{- end }}
      template: {{- toYaml (dict "metadata" $pod.metadata "spec" (set $spec "containers" (list $backup))) | nindent 8 }}
---
# This never runs by itself. docs/runbooks/backup.md creates a Job from it, which works even if no server runs.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "flamelake.fullname" . }}-restore
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
  {{- include "flamelake.waveAfterZones" . | nindent 2 }}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 0
      template: {{- toYaml (dict "metadata" $pod.metadata "spec" (set $spec "containers" (list $restore))) | nindent 8 }}
{{- end }}
