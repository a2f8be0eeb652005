# Written from values.yaml by `make docs`.
defaultsOf: 0.9.0-0c1bd282
nameOverride: ""
fullnameOverride: ""
architecture:
  microservices:
    enabled: false
  stopped: false
  zones: []
  zoneRollout:
    enabled: true
    image: {registry: registry.k8s.io, repository: kubectl}
    podLabels: {sidecar.istio.io/inject: "false"}
    podAnnotations: {linkerd.io/inject: disabled}
    resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
clusterChecks:
  enabled: false
global:
  imageRegistry: ""
  imagePullSecrets: []
flamelake:
  image:
    registry: ""
    repository: flamelake/flamelake
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
  structuredConfig: {}
  tenantOverrides: {}
  multitenancyEnabled: false
  log:
    level: info
    format: json
  replicaCount: 1
  extraArgs: {}
  extraEnvVars:
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  annotations: {}
  podAnnotations: {}
  podLabels: {}
  dnsPolicy: ""
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  topologySpreadConstraints: []
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 4Gi}
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  securityContext:
    allowPrivilegeEscalation: false
    privileged: false
    readOnlyRootFilesystem: true
    runAsNonRoot: true
    capabilities: {drop: [ALL]}
  persistence:
    enabled: true
    size: 50Gi
    accessModes: [ReadWriteOnce]
    storageClassName: ""
    annotations: {}
    retentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  updateStrategy: RollingUpdate
  terminationGracePeriodSeconds: 600
  preStopSleepSeconds: 5
  probes:
    startup: {periodSeconds: 5, failureThreshold: 120, timeoutSeconds: 2}
    liveness: {periodSeconds: 10, failureThreshold: 6, timeoutSeconds: 5}
    readiness: {periodSeconds: 5, failureThreshold: 2, timeoutSeconds: 3}
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1
  autoscaling:
    enabled: false
    external: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilizationPercentage: 70
    metrics: []
    behavior: {}
  service:
    type: ClusterIP
    port: 4040
    annotations: {}
  components:
    distributor:
      enabled: true
      kind: Deployment
      replicaCount: 2
      persistence: {enabled: false}
      terminationGracePeriodSeconds: 60
      resources: {requests: {cpu: "1", memory: 512Mi}, limits: {memory: 2Gi}}
    ingester:
      enabled: true
      kind: StatefulSet
      replicaCount: 3
      persistence: {enabled: false}
      preStopSleepSeconds: 0
      autoscaling: {minReplicas: 3, targetCPUUtilizationPercentage: 60}
      resources: {requests: {cpu: "1"}, limits: {memory: 4Gi}}
    store-gateway:
      enabled: true
      kind: Deployment
      replicaCount: 2
      persistence: {enabled: false}
      terminationGracePeriodSeconds: 60
      resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 4Gi}}
    querier:
      enabled: true
      kind: Deployment
      replicaCount: 2
      persistence: {enabled: false}
      terminationGracePeriodSeconds: 150
      resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 4Gi}}
    compactor:
      enabled: true
      kind: Deployment
      replicaCount: 1
      persistence: {enabled: false}
      preStopSleepSeconds: 0
      terminationGracePeriodSeconds: 60
      resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 4Gi}}
    write:
      enabled: false
      kind: StatefulSet
      replicaCount: 3
      autoscaling: {minReplicas: 3, targetCPUUtilizationPercentage: 60}
      persistence: {enabled: false}
    read:
      enabled: false
      kind: Deployment
      replicaCount: 2
      persistence: {enabled: false}
      terminationGracePeriodSeconds: 150
    backend:
      enabled: false
      kind: Deployment
      replicaCount: 2
      persistence: {enabled: false}
      terminationGracePeriodSeconds: 60
storage:
  backend: filesystem
  prefix: ""
  s3:
    bucketName: ""
    region: ""
    endpoint: ""
    insecure: false
    forcePathStyle: false
    existingSecret: {name: "", accessKeyIdKey: access-key-id, secretAccessKeyKey: secret-access-key}
    ca: {existingSecret: "", key: ca.crt}
  gcs:
    bucketName: ""
    existingSecret: {name: "", key: service-account.json}
  azure:
    accountName: ""
    containerName: ""
    endpoint: ""
    existingSecret: {name: "", key: account-key}
etcd:
  enabled: false
  image: {registry: quay.io, repository: coreos/etcd, tag: v3.5.36}
  shell:
    image: {repository: busybox, tag: 1.37.0-musl}
  replicaCount: 3
  tls:
    certManager: {enabled: false, issuerRef: {}}
    existingSecret: ""
  persistence: {enabled: true, size: 8Gi, storageClassName: ""}
  resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 512Mi}}
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  podLabels: {}
externalEtcd:
  endpoints: []
  prefix: flamelake/ring/
  existingSecret: {name: "", usernameKey: username, passwordKey: password}
  tls:
    enabled: false
    existingSecret: ""
    keys: {ca: ca.crt, cert: tls.crt, key: tls.key}
    serverName: ""
trial:
  etcd:
    enabled: false
    image: {registry: quay.io, repository: coreos/etcd, tag: v3.5.36}
    replicaCount: 3
    persistence: {enabled: true, size: 2Gi, storageClassName: ""}
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}
  s3:
    enabled: false
    image: {repository: versity/versitygw, tag: v1.8.0}
    bucketName: profiles
    persistence: {enabled: true, size: 20Gi, storageClassName: ""}
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}
tls:
  public: {existingSecret: "", keys: {cert: tls.crt, key: tls.key, ca: ca.crt, clientCa: ""}, clientAuth: none}
  admin: {existingSecret: "", keys: {cert: tls.crt, key: tls.key}}
  internal:
    certManager: {enabled: false}
    existingSecret: ""
    keys: {cert: tls.crt, key: tls.key, ca: ca.crt}
    serverName: ""
    optional: false
tokens:
  existingSecret: {name: "", key: tokens}
serviceAccount:
  create: true
  name: ""
  annotations: {}
  labels: {}
gateway:
  enabled: false
  image: {repository: nginxinc/nginx-unprivileged, tag: 1.30-alpine}
  replicaCount: 2
  resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 512Mi}}
ingress:
  enabled: false
  className: ""
  annotations: {}
  labels: {}
  pathType: Prefix
  hosts: []
  tls: []
  bodySizeMax: 64m
  timeoutSeconds: 150
  grpc: true
  exposeAll: false
route:
  enabled: false
  annotations: {}
  labels: {}
  parentRefs: []
  hostnames: []
  timeouts: auto
  grpc: true
  exposeAll: false
authProxy:
  enabled:
  image: {repository: nginxinc/nginx-unprivileged, tag: 1.30-alpine}
  replicaCount: 2
  existingSecret: {name: "", key: .htpasswd}
  bodySizeMax: 64m
  resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 256Mi}}
networkPolicy:
  enabled:
  clients: []
  metrics: []
  storage: {ports: [], to: []}
  etcd: {ports: [], to: []}
  backup: {ports: [], to: []}
  dns: {to: []}
  mesh: {ports: [], to: []}
  extraEgress: []
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  scrapeTimeout: 10s
  tlsConfig: {}
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  scrapeTimeout: 10s
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
  runbookUrl: ""
dashboards:
  enabled: false
  labels: {grafana_dashboard: "1"}
  annotations: {}
tests:
  enabled: true
  tenant: helm-test
  podAnnotations: {}
  podLabels: {}
  thenPost: ""
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}
canary:
  enabled: false
  interval: 1m
  tenant: canary
  podAnnotations: {}
  podLabels: {}
  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}
profiler:
  enabled: false
  image: {registry: docker.io, repository: otel/opentelemetry-collector-ebpf-profiler, tag: 0.165.0}
  tenant: pods
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}
  offCpu: {enabled: false, oneWaitIn: 100}
  config: {}
  resources: {requests: {cpu: 50m, memory: 256Mi}, limits: {memory: 1Gi}}
  securityContext: {}
  nodeSelector: {}
  affinity: {}
  tolerations: [{operator: Exists}]
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
alloy:
  enabled: false
  ebpf: false
  image: {registry: docker.io, repository: grafana/alloy, tag: v1.20.0}
  tenant: pods
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}
  resources: {requests: {cpu: 20m, memory: 128Mi}, limits: {memory: 1Gi}}
  securityContext: {}
  nodeSelector: {}
  affinity: {}
  tolerations: [{operator: Exists}]
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
tenantPerNamespace:
  enabled: false
  prefix: ns-
  label: ""
backup:
  enabled:
  schedule: "0 3 * * *"
  keep: 7d
  activeDeadlineSeconds: 43200
  ageMax: 36h
  podAnnotations:
    sidecar.istio.io/nativeSidecar: "true"
    config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
  podLabels: {}
  to: {}
  existingSecret: {name: "", key: backup.yaml}
  tenants: []
  resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}
  extraVolumes: []
  extraVolumeMounts: []
extraObjects: []
