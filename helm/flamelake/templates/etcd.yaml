{{/* Where the members of a cluster meet: `etcd` with a node for each member, or `trial.etcd`. Go listens on both
families of addresses for 0.0.0.0. */}}
{{- include "flamelake.adopt" . }}
{{- $root := . }}
{{- $name := include "flamelake.ownEtcd" . }}
{{- if $name }}
{{- $isTrial := not .Values.etcd.enabled }}
{{- $isTls := not (empty (include "flamelake.ownEtcdHasTls" .)) }}
{{- $own := ternary .Values.trial.etcd .Values.etcd $isTrial }}
{{- $component := ternary "etcd" "ring-etcd" $isTrial }}
{{- /* etcd stores the URLs of its peers, and the volumes of an earlier trial may hold those without TLS. */}}
{{- $dataDir := ternary "/data/etcd-tls" "/data/etcd" (and $isTrial $isTls) }}
{{- $scheme := ternary "https" "http" $isTls }}
{{- /* A single member that has lost its volume simply starts a new cluster. */}}
{{- $hasPeers := gt (int $own.replicaCount) 1 }}
{{- $clientUrls := list }}
{{- range splitList "," (include "flamelake.etcdEndpoints" .) }}{{ $clientUrls = append $clientUrls (printf "%s://%s" $scheme .) }}{{ end }}
{{- $members := list }}
{{- range $i := until (int $own.replicaCount) }}{{ $members = append $members (printf "%s-%d=%s://%s-%d.%s:2380" $name $i $scheme $name $i $name) }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  replicas: {{ $own.replicaCount }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  template:
    metadata:
      labels:
        {{- include "flamelake.selector" . | nindent 8 }}
        app.kubernetes.io/component: {{ $component }}
        {{- with $own.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with $own.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "flamelake.placement" (dict "root" . "own" $own) | nindent 6 }}
      securityContext: {{- toYaml .Values.flamelake.podSecurityContext | nindent 8 }}
      {{- if not $isTrial }}
      # A node that is lost takes one member with it, never two.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "flamelake.selector" . | nindent 18 }}
                  app.kubernetes.io/component: {{ $component }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "flamelake.selector" . | nindent 14 }}
              app.kubernetes.io/component: {{ $component }}
      {{- end }}
      {{- if $hasPeers }}
      # The image of etcd has no shell.
      initContainers:
        - name: shell
          image: {{ include "flamelake.otherImage" (dict "root" . "image" (default .Values.etcd.shell.image .Values.etcd.shellImage)) }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- toYaml .Values.flamelake.securityContext | nindent 12 }}
          command: [cp, /bin/busybox, /shell/busybox]
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts: [{name: shell, mountPath: /shell}]
      {{- end }}
      containers:
        - name: etcd
          image: {{ include "flamelake.otherImage" (dict "root" . "image" $own.image) }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- toYaml .Values.flamelake.securityContext | nindent 12 }}
          command: [{{ if $hasPeers }}/shell/busybox, sh, /start/etcd-start.sh, {{ end }}etcd]
          args:
            - --name=$(POD_NAME)
            - --data-dir={{ $dataDir }}
            - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
            - --advertise-client-urls={{ $scheme }}://$(POD_NAME).{{ $name }}:2379
            - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
            - --initial-advertise-peer-urls={{ $scheme }}://$(POD_NAME).{{ $name }}:2380
            - --initial-cluster={{ join "," $members }}
            - --initial-cluster-token={{ $name }}
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=1h
            - --quota-backend-bytes=1073741824
            {{- if $isTls }}
            # Without keys, for probes and Prometheus: it has health and metrics only.
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --client-cert-auth=true
            - --peer-client-cert-auth=true
            {{- range $prefix := list "" "peer-" }}
            - --{{ $prefix }}trusted-ca-file=/tls/ca.crt
            - --{{ $prefix }}cert-file=/tls/tls.crt
            - --{{ $prefix }}key-file=/tls/tls.key
            {{- end }}
            {{- end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if $hasPeers }}
            - {name: BUSYBOX, value: /shell/busybox}
            - {name: DATA_DIR, value: {{ $dataDir }}}
            - {name: PEER_URL, value: "{{ $scheme }}://$(POD_NAME).{{ $name }}:2380"}
            - {name: CLIENT_URLS, value: {{ join " " $clientUrls | quote }}}
            {{- end }}
            {{- if $isTls }}
            - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /tls/tls.key}
            {{- end }}
          ports: [{name: client, containerPort: 2379}, {name: peer, containerPort: 2380}{{ if $isTls }}, {name: health, containerPort: 2381}{{ end }}]
          readinessProbe: {httpGet: {path: /health, port: {{ ternary "health" "client" $isTls }}}}
          livenessProbe: {httpGet: {path: "/health?serializable=true", port: {{ ternary "health" "client" $isTls }}}, failureThreshold: 12}
          resources: {{- toYaml $own.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- if $isTls }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if $hasPeers }}
            - {name: shell, mountPath: /shell, readOnly: true}
            - {name: start, mountPath: /start, readOnly: true}
            {{- end }}
      {{- if or $isTls $hasPeers (not $own.persistence.enabled) }}
      volumes:
        {{- if $hasPeers }}
        - {name: shell, emptyDir: {}}
        - {name: start, configMap: {name: {{ $name }}-start}}
        {{- end }}
        {{- if $isTls }}
        - {name: tls, secret: {secretName: {{ include "flamelake.etcdTls" . }}}}
        {{- end }}
        {{- if not $own.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
      {{- end }}
  {{- if $own.persistence.enabled }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $own.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ $own.persistence.size }}}}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "flamelake.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
  ports: [{name: client, port: 2379}, {name: peer, port: 2380}]
{{- if $hasPeers }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-start
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
data:
  etcd-start.sh: | {{- .Files.Get "files/etcd-start.sh" | trim | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "flamelake.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "flamelake.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
{{- end }}
{{- /* A certificate from Helm is never renewed, so it has the names of as many members as the trial can have. */}}
{{- $dnsNames := list $name }}
{{- range $i := until (ternary 5 (int $own.replicaCount) $isTrial) }}{{ $dnsNames = append $dnsNames (printf "%s-%d.%s" $name $i $name) }}{{ end }}
{{- $secret := include "flamelake.etcdTls" . }}
{{- if and $isTrial $isTls }}
{{- include "flamelake.generatedCertificate" (dict "root" . "commonName" $name "secret" $secret "dnsNames" $dnsNames) }}
{{- else if and $isTls $own.tls.certManager.enabled }}
{{- include "flamelake.certificate" (dict "root" . "name" $name "commonName" $name "secret" $secret "dnsNames" $dnsNames "issuerRef" $own.tls.certManager.issuerRef) }}
{{- end }}
{{- end }}
