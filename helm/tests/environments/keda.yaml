# KEDA scales the queriers on their queue, and the ingesters on their memory for recent profiles. Both also scale on CPU.
# Replace the address of Prometheus. If the namespace has several releases, add a selector for `pod` to the queries.
architecture: {microservices: {enabled: true}}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
etcd: {enabled: true, tls: {certManager: {enabled: true}}}
podMonitor: {enabled: true}
flamelake:
  components:
    querier: {autoscaling: {enabled: true, external: true}}
    ingester: {autoscaling: {enabled: true, external: true}}
# The conditions keep KEDA from starting servers that `architecture.stopped` has stopped.
extraObjects:
  # The seconds that queries take per second are the mean number of queries that run or wait. A querier runs 32 at a time
  # (`querier.max-concurrent`), so with a target of 16, queriers are added before the queue grows.
  - |
    {{- if not .Values.architecture.stopped }}
    apiVersion: keda.sh/v1alpha1
    kind: ScaledObject
    metadata: {name: {{ include "flamelake.fullname" . }}-querier, namespace: {{ .Release.Namespace }}}
    spec:
      scaleTargetRef: {kind: Deployment, name: {{ include "flamelake.fullname" . }}-querier}
      minReplicaCount: 2
      maxReplicaCount: 20
      triggers:
        - {type: cpu, metricType: Utilization, metadata: {value: "70"}}
        - type: prometheus
          metadata:
            serverAddress: http://prometheus-operated.monitoring:9090
            query: sum(rate(flamelake_querier_query_seconds_sum{namespace="{{ .Release.Namespace }}"}[2m]))
            threshold: "16"
    {{- end }}
  # The query leaves out the cache of the last hour, which an ingester drops when it needs the room. The target is 60 % of each ingester.
  - |
    {{- if not .Values.architecture.stopped }}
    apiVersion: keda.sh/v1alpha1
    kind: ScaledObject
    metadata: {name: {{ include "flamelake.fullname" . }}-ingester, namespace: {{ .Release.Namespace }}}
    spec:
      scaleTargetRef: {kind: StatefulSet, name: {{ include "flamelake.fullname" . }}-ingester}
      minReplicaCount: 3
      maxReplicaCount: 10
      advanced:
        horizontalPodAutoscalerConfig:
          behavior: {{ include "flamelake.ingesterBehavior" . | fromYaml | toJson }}
      triggers:
        - {type: cpu, metricType: Utilization, metadata: {value: "60"}}
        - type: prometheus
          metadata:
            serverAddress: http://prometheus-operated.monitoring:9090
            query: >-
              sum((flamelake_ingester_head_bytes{namespace="{{ .Release.Namespace }}"} - flamelake_ingester_retained_bytes)
              / flamelake_ingester_head_bytes_max)
            threshold: "0.6"
            # Without metrics, remove no ingester.
            ignoreNullValues: "false"
    {{- end }}
