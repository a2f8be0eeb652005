{{/* The pod of one workload; called with {root, name, w}, and with `revision` if the hook of zones.yaml updates it. */}}
{{- define "flamelake.pod" -}}
{{- $root := .root -}}{{- $name := .name -}}{{- $w := .w -}}
{{- $etcd := include "flamelake.etcdEndpoints" $root -}}
{{- $backend := include "flamelake.backend" $root -}}
{{- $own := $root.Values.externalEtcd -}}
metadata:
  labels:
    {{- include "flamelake.selector" $root | nindent 4 }}
    app.kubernetes.io/component: {{ $name }}
    {{- if ne $name "backup" }}
    flamelake/server: {{ $root.Release.Name | quote }}
    {{- end }}
    {{- if $w.zone }}
    flamelake/group: ingester
    {{- end }}
    {{- with .revision }}
    flamelake/revision: {{ . }}
    {{- end }}
    {{- with $w.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    checksum/config: {{ include "flamelake.configOf" (dict "root" $root "target" $w.target) | sha256sum }}
    {{- with $w.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  serviceAccountName: {{ include "flamelake.serviceAccountName" $root }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ int $w.terminationGracePeriodSeconds }}
  {{- with $root.Values.global.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $w.dnsPolicy }}
  dnsPolicy: {{ . }}
  {{- end }}
  {{- with $w.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  securityContext: {{- toYaml $w.podSecurityContext | nindent 4 }}
  {{- $selector := $w.nodeSelector }}
  {{- if $w.zone }}{{ $selector = merge (dict "topology.kubernetes.io/zone" $w.zone.topologyZone) $selector }}{{ end }}
  {{- with $selector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $w.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $w.affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  topologySpreadConstraints:
    {{- if $w.topologySpreadConstraints }}
    {{- toYaml $w.topologySpreadConstraints | nindent 4 }}
    {{- else }}
    {{- range $key := ternary (list "kubernetes.io/hostname") (list "kubernetes.io/hostname" "topology.kubernetes.io/zone") (hasKey $w "zone") }}
    - maxSkew: 1
      topologyKey: {{ $key }}
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "flamelake.selector" $root | nindent 10 }}
          app.kubernetes.io/component: {{ $name }}
    {{- end }}
    {{- end }}
  {{- with $w.initContainers }}
  initContainers: {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: flamelake
      image: {{ include "flamelake.imageOf" (dict "root" $root "image" $w.image) }}
      imagePullPolicy: {{ include "flamelake.pullPolicyOf" (dict "root" $root "image" $w.image) }}
      terminationMessagePolicy: FallbackToLogsOnError
      securityContext: {{- toYaml $w.securityContext | nindent 8 }}
      args:
        - --config.file=/etc/flamelake/config/flamelake.yaml
        - --target={{ $w.target }}
        {{- if $w.zone }}
        - --ring.instance-zone={{ $w.zone.name }}
        {{- end }}
        {{- if and $w.persistence.enabled (ne $backend "filesystem") }}
        - --log.url=file:///data/log
        {{- end }}
        {{- /* Half of the time for what is in memory, the rest for requests in flight. */}}
        {{- if and (include "flamelake.hasIngester" $w) (not (include "flamelake.shutdownTimeout" $root)) }}
        - --ingester.shutdown-timeout={{ div (sub (int $w.terminationGracePeriodSeconds) (int $w.preStopSleepSeconds)) 2 }}s
        {{- end }}
        {{- if include "flamelake.awaitsUpgradeFrom08" . }}
        - --rpc.allow-insecure=true
        {{- end }}
        {{- range (include "flamelake.flags" (dict "prefix" "" "values" $w.extraArgs) | fromJson).flags }}
        - {{ quote . }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        {{- if and (eq $backend "s3") (include "flamelake.s3SecretName" $root) }}
        - name: FLAMELAKE_S3_ACCESS_KEY_ID
          valueFrom:
            secretKeyRef:
              name: {{ include "flamelake.s3SecretName" $root }}
              key: {{ ternary "access-key-id" $root.Values.storage.s3.existingSecret.accessKeyIdKey $root.Values.trial.s3.enabled }}
        {{- end }}
        {{- if and $etcd (not (include "flamelake.ownEtcd" $root)) $own.existingSecret.name }}
        - name: FLAMELAKE_ETCD_USERNAME
          valueFrom: {secretKeyRef: {name: {{ $own.existingSecret.name }}, key: {{ $own.existingSecret.usernameKey }}}}
        {{- end }}
        {{- with $w.extraEnvVars }}{{ include "flamelake.env" . | trim | nindent 8 }}{{ end }}
      {{- with $w.extraEnvFrom }}
      envFrom: {{- toYaml . | nindent 8 }}
      {{- end }}
      ports:
        - {name: http, containerPort: 4040, protocol: TCP}
        - {name: admin, containerPort: 4041, protocol: TCP}
        - {name: grpc-internal, containerPort: 9095, protocol: TCP}
      startupProbe: {{- toYaml (merge (dict "httpGet" (dict "path" "/healthz" "port" "admin" "scheme" (include "flamelake.scheme" (dict "root" $root "port" "admin")))) $w.probes.startup) | nindent 8 }}
      livenessProbe: {{- toYaml (merge (dict "httpGet" (dict "path" "/healthz" "port" "admin" "scheme" (include "flamelake.scheme" (dict "root" $root "port" "admin")))) $w.probes.liveness) | nindent 8 }}
      {{- /* Kubelet has no certificate to show. */}}
      {{- $ready := ternary "admin" "http" (eq $root.Values.tls.public.clientAuth "require") }}
      readinessProbe: {{- toYaml (merge (dict "httpGet" (dict "path" "/ready" "port" $ready "scheme" (include "flamelake.scheme" (dict "root" $root "port" $ready)))) $w.probes.readiness) | nindent 8 }}
      {{- if and (gt (int $w.preStopSleepSeconds) 0) (semverCompare ">=1.30.0-0" $root.Capabilities.KubeVersion.Version) }}
      lifecycle: {preStop: {sleep: {seconds: {{ int $w.preStopSleepSeconds }}}}}
      {{- end }}
      resources: {{- toYaml $w.resources | nindent 8 }}
      volumeMounts:
        - {name: config, mountPath: /etc/flamelake/config, readOnly: true}
        - {name: overrides, mountPath: /etc/flamelake/overrides, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- if or $w.persistence.enabled (eq $backend "in-memory") }}
        - {name: data, mountPath: /data}
        {{- end }}
        {{- if include "flamelake.storageSecret" $root }}
        - {name: storage, mountPath: /etc/flamelake/storage, readOnly: true}
        {{- end }}
        {{- if and $etcd (not (include "flamelake.ownEtcd" $root)) $own.existingSecret.name }}
        - {name: etcd-user, mountPath: /etc/flamelake/etcd-user, readOnly: true}
        {{- end }}
        {{- if include "flamelake.storageCa" $root }}
        - {name: storage-ca, mountPath: /etc/flamelake/storage-ca, readOnly: true}
        {{- end }}
        {{- if include "flamelake.etcdTls" $root }}
        - {name: etcd-tls, mountPath: /etc/flamelake/etcd-tls, readOnly: true}
        {{- end }}
        {{- range $port := list "public" "admin" "internal" }}
        {{- if (include "flamelake.tlsOf" (dict "root" $root "port" $port) | fromJson).existingSecret }}
        - {name: tls-{{ $port }}, mountPath: /etc/flamelake/tls-{{ $port }}, readOnly: true}
        {{- end }}
        {{- end }}
        {{- if $root.Values.tokens.existingSecret.name }}
        - {name: tokens, mountPath: /etc/flamelake/tokens, readOnly: true}
        {{- end }}
        {{- with $w.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
  volumes:
    - {name: config, configMap: {name: {{ include "flamelake.fullname" $root }}-config}}
    - {name: overrides, configMap: {name: {{ include "flamelake.fullname" $root }}-overrides}}
    - {name: tmp, emptyDir: {}}
    {{- if and (eq $backend "in-memory") (not $w.persistence.enabled) }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- with include "flamelake.storageSecret" $root }}{{ . | nindent 4 }}{{ end }}
    {{- if and $etcd (not (include "flamelake.ownEtcd" $root)) $own.existingSecret.name }}
    - {name: etcd-user, secret: {secretName: {{ $own.existingSecret.name }}, items: [{key: {{ $own.existingSecret.passwordKey }}, path: password}]}}
    {{- end }}
    {{- with include "flamelake.storageCa" $root }}
    - {name: storage-ca, secret: {secretName: {{ . }}, items: [{key: {{ $root.Values.storage.s3.ca.key }}, path: {{ $root.Values.storage.s3.ca.key }}}]}}
    {{- end }}
    {{- with include "flamelake.etcdTls" $root }}
    - {name: etcd-tls, secret: {secretName: {{ . }}}}
    {{- end }}
    {{- range $port := list "public" "admin" "internal" }}
    {{- with (include "flamelake.tlsOf" (dict "root" $root "port" $port) | fromJson).existingSecret }}
    - {name: tls-{{ $port }}, secret: {secretName: {{ . }}}}
    {{- end }}
    {{- end }}
    {{- with $root.Values.tokens.existingSecret.name }}
    - {name: tokens, secret: {secretName: {{ . }}}}
    {{- end }}
    {{- with $w.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* An upgrade by roles restarts the pods that still run 0.8.0 with this chart. With tokens and without certificates, they start only with
rpc.allow-insecure, which later releases ignore. Not empty for such a workload, while another one has an image tag of its own.
Called with {root, w}. Remove in 0.10.0: only 0.8.0 reads that key. */}}
{{- define "flamelake.awaitsUpgradeFrom08" -}}
{{- $values := .root.Values -}}
{{- if and $values.tokens.existingSecret.name $values.networkPolicy.enabled (eq .w.image.tag $values.flamelake.image.tag) -}}
{{- $config := fromYaml (include "flamelake.config" .root) -}}
{{- if and (include "flamelake.roleTags" .root) (not (include "flamelake.requiresMemberCertificates" $config)) }}yes{{ end -}}
{{- end -}}
{{- end }}

{{/* The volume with the bucket's secret, or nothing where the pods' identity serves. */}}
{{- define "flamelake.storageSecret" -}}
{{- $backend := include "flamelake.backend" . -}}
{{- if and (eq $backend "s3") (include "flamelake.s3SecretName" .) -}}
- {name: storage, secret: {secretName: {{ include "flamelake.s3SecretName" . }}, items: [{key: {{ ternary "secret-access-key" .Values.storage.s3.existingSecret.secretAccessKeyKey .Values.trial.s3.enabled }}, path: secret-access-key}]}}
{{- else if and (eq $backend "gcs") .Values.storage.gcs.existingSecret.name -}}
- {name: storage, secret: {secretName: {{ .Values.storage.gcs.existingSecret.name }}, items: [{key: {{ .Values.storage.gcs.existingSecret.key }}, path: service-account.json}]}}
{{- else if and (eq $backend "azure") .Values.storage.azure.existingSecret.name -}}
- {name: storage, secret: {secretName: {{ .Values.storage.azure.existingSecret.name }}, items: [{key: {{ .Values.storage.azure.existingSecret.key }}, path: account-key}]}}
{{- end -}}
{{- end }}

{{/* The Secret with the authority of a private object store. */}}
{{- define "flamelake.storageCa" -}}
{{- if and (eq (include "flamelake.backend" .) "s3") (not .Values.trial.s3.enabled) }}{{ .Values.storage.s3.ca.existingSecret }}{{ end -}}
{{- end }}

{{/* The Secret with the certificate that is shown to etcd. */}}
{{- define "flamelake.etcdTls" -}}
{{- if .Values.etcd.enabled }}{{ default (printf "%s-tls" (include "flamelake.ownEtcd" .)) .Values.etcd.tls.existingSecret -}}
{{- else if include "flamelake.ownEtcdHasTls" . }}{{ include "flamelake.ownEtcd" . }}-tls
{{- else if and (include "flamelake.etcdEndpoints" .) (not .Values.trial.etcd.enabled) }}{{ .Values.externalEtcd.tls.existingSecret }}{{ end -}}
{{- end }}

{{- define "flamelake.shutdownTimeout" -}}
{{- $own := default dict .Values.flamelake.structuredConfig.ingester -}}
{{- default (get $own "shutdown-timeout") (get $own "shutdown_timeout") -}}
{{- end }}
