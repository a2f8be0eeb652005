# Flamelake on Kubernetes. The defaults install one process with a disk, for tests and small teams. For clusters, see values-microservices.yaml,
# values-zones.yaml, values-trial.yaml, values-small.yaml and values-large.yaml in this folder. README.md explains them all.
# A section with `enabled: false` ignores its other values. Helm refuses other values that would have no effect.
# Values have the same names as in the Pyroscope chart where they mean the same. `pyroscope:` is accepted in place of `flamelake:`.

# Do not set this. It shows the templates whether `helm upgrade --reuse-values` has kept the defaults of an earlier release.
defaultsOf: 0.9.0-0c1bd282

nameOverride: ""
fullnameOverride: ""

architecture:
  microservices:
    # If false, every process does everything (`all`). If true, each of flamelake.components is a workload of its own.
    enabled: false
  # If true, no server runs and no backup is taken. Use it to move to another bucket, or to skip a minor release.
  stopped: false
  # Zones of the ingesters: [{name: a, topologyZone: eu-central-1a}, …]. Each zone gets its own StatefulSet. Only with microservices.
  zones: []
  # A job replaces the ingesters one by one, zone after zone, and `helm upgrade` and `helm rollback` wait for it. To install it, you need permission
  # to create a Role. Without the job, all zones are updated at once. Argo CD does not need the job, because the StatefulSets have sync waves.
  zoneRollout:
    enabled: true
    # Without a tag: the minor version of the cluster, such as v1.35.0. If your mirror has only the images that you copied, set a tag.
    image: {registry: registry.k8s.io, repository: kubectl}
    # These keep the job out of a service mesh, in which its init containers would have no network.
    podLabels: {sidecar.istio.io/inject: "false"}
    podAnnotations: {linkerd.io/inject: disabled}
    resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}

# If enabled, Helm refuses an installation whose volumes or agents could never start. Its user must be allowed to list StorageClasses and nodes.
clusterChecks:
  enabled: false

global:
  # A mirror of all images. It replaces the registry and keeps the path: MIRROR/flamelake/flamelake, MIRROR/coreos/etcd, MIRROR/kubectl.
  # Each image of a third party is {registry, repository, tag, digest}, or one string.
  imageRegistry: ""
  imagePullSecrets: []

flamelake:
  image:
    # Empty: global.imageRegistry. No image is published yet, so without either, pods start only on nodes onto which you have loaded one.
    registry: ""
    repository: flamelake/flamelake
    # Empty: the chart's appVersion. If a digest is set, the tag is ignored.
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent

  # Configuration of the server, which overrides what the chart derives. Keys: docs/configuration.md, with - or _. The chart refuses secrets here.
  # A pod restarts if a key of its own role or of all roles changes.
  structuredConfig: {}
  # Limits of single tenants, for example {team-a: {ingestion_rate_mb: 20, retention_period: 90d}}, or of patterns such as ~team-*. Changes need no restart.
  tenantOverrides: {}
  # If true, every request must name its tenant in the header X-Scope-OrgID. Use tokens, or a proxy that sets this header.
  multitenancyEnabled: false
  log:
    level: info
    format: json

  # Defaults for all workloads. flamelake.components.NAME overrides them for one of them.
  replicaCount: 1
  # {server.request-bodies-bytes-max: 2GiB} becomes --server.request-bodies-bytes-max=2GiB
  extraArgs: {}
  # [{name: A, value: b}] as in Kubernetes, or {A: b}. Here and in extraArgs, quote 007 and 1.10, which Helm reads as 7 and 1.1.
  extraEnvVars:
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []
  initContainers: []
  # Annotations of the Deployment or StatefulSet.
  annotations: {}
  podAnnotations: {}
  podLabels: {}
  dnsPolicy: ""
  # These two also apply to all other pods of the release: etcd, the S3 server, the proxy, the canary, jobs and tests.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Empty: pods are spread over nodes, and over zones if the nodes have them, as far as possible.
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
  # A disk. With storage.backend: filesystem, it holds all data. Otherwise it holds the log of the ingesters, which is then not in the bucket.
  persistence:
    enabled: true
    # Size of new volumes. To make an existing one larger, see docs/runbooks/storage.md#flamelakediskfilling.
    size: 50Gi
    accessModes: [ReadWriteOnce]
    # Empty: the default StorageClass of the cluster. EKS has none.
    storageClassName: ""
    annotations: {}
    # Whether volumes are kept when the StatefulSet is deleted or scaled down.
    retentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  # For StatefulSets: RollingUpdate or OnDelete. A Deployment of a single process without etcd always uses Recreate.
  updateStrategy: RollingUpdate
  # Half of this time is for writing recent rows into blocks. The rest is for queries in progress, which may take `querier.timeout` (120 s).
  terminationGracePeriodSeconds: 600
  # How long a container keeps running after Kubernetes has decided to stop it, so that load balancers stop sending requests to it.
  # Requires Kubernetes 1.30. 0 = not at all.
  preStopSleepSeconds: 5
  probes:
    # The port answers before the log has been read, so a long log does not make the startup probe fail. The readiness probe waits for it.
    startup: {periodSeconds: 5, failureThreshold: 120, timeoutSeconds: 2}
    liveness: {periodSeconds: 10, failureThreshold: 6, timeoutSeconds: 5}
    readiness: {periodSeconds: 5, failureThreshold: 2, timeoutSeconds: 3}
  podDisruptionBudget:
    enabled: true
    maxUnavailable: 1
  # Ingesters can be autoscaled only if their log is in the bucket (docs/operations/kubernetes.md#autoscale).
  autoscaling:
    # If true, the workload has no `replicas`, and replicaCount is ignored.
    enabled: false
    # If true, the chart creates no HorizontalPodAutoscaler and ignores the values below, because you run an autoscaler such as KEDA.
    external: false
    minReplicas: 2
    maxReplicas: 10
    targetCPUUtilizationPercentage: 70
    # More metrics in the format of autoscaling/v2, for example of the queue through a metrics adapter.
    metrics: []
    # Merged over the defaults. Ingesters grow after 3 minutes of high load. After 30 minutes of low load, one leaves every 10 minutes.
    behavior: {}
  # The service of the public port. The admin port has its own service, NAME-admin, which is reachable only inside the cluster.
  service:
    type: ClusterIP
    port: 4040
    annotations: {}

  # Workloads of microservices. Each accepts all keys above, including the image. `target` sets the role if it differs from the name.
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
      # The log is in the bucket. On a disk, it costs no requests, but if that disk is lost, its latest rows are lost too.
      persistence: {enabled: false}
      preStopSleepSeconds: 0
      # If one of three ingesters fails, the other two still have room for its load.
      autoscaling: {minReplicas: 3, targetCPUUtilizationPercentage: 60}
      # Unless you set a memory request, it is equal to the limit.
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
    # Groups of roles. To run fewer workloads, enable these three and disable the five above.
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

# Where blocks are stored, and in a cluster also the log. Without existingSecret, the pods use their own identity (see serviceAccount).
storage:
  # filesystem, s3, gcs or azure. Set only the section of that backend.
  backend: filesystem
  prefix: ""
  s3:
    bucketName: ""
    region: ""
    endpoint: ""
    insecure: false
    forcePathStyle: false
    existingSecret: {name: "", accessKeyIdKey: access-key-id, secretAccessKeyKey: secret-access-key}
    # A Secret with the CA certificate of the endpoint, if a private CA has signed its certificate.
    ca: {existingSecret: "", key: ca.crt}
  gcs:
    bucketName: ""
    existingSecret: {name: "", key: service-account.json}
  azure:
    accountName: ""
    containerName: ""
    endpoint: ""
    existingSecret: {name: "", key: account-key}

# A cluster needs etcd for its list of members. A single process does not. This one is part of the release: three members with mutual TLS, each on its
# own node. It needs no backup. Do not use it with `log.arbiter: etcd`: then etcd decides which writes count and must never be lost or restored.
etcd:
  enabled: false
  image: {registry: quay.io, repository: coreos/etcd, tag: v3.5.36}
  # An image with a static /bin/busybox, which runs the script that brings back a member with a lost volume. Also used by trial.etcd.
  shell:
    image: {repository: busybox, tag: 1.37.0-musl}
  replicaCount: 3
  tls:
    # If enabled, cert-manager creates the certificates, with its own CA or with issuerRef: {name: …, kind: ClusterIssuer}.
    certManager: {enabled: false, issuerRef: {}}
    # Or a Secret with ca.crt, tls.crt and tls.key. docs/operations/kubernetes.md lists the names that the certificate needs.
    existingSecret: ""
  persistence: {enabled: true, size: 8Gi, storageClassName: ""}
  resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 512Mi}}
  # If empty, those of `flamelake` apply.
  nodeSelector: {}
  tolerations: []
  podAnnotations: {}
  podLabels: {}

# Or use your own etcd, version 3.4 or newer. It must compact its history, for example with --auto-compaction-retention=1m.
externalEtcd:
  endpoints: []
  prefix: flamelake/ring/
  # A Secret with user and password.
  existingSecret: {name: "", usernameKey: username, passwordKey: password}
  tls:
    enabled: false
    # A Secret with ca.crt, and with tls.crt and tls.key for a client certificate. If one is missing, set its key to "": keys: {ca: "", …}.
    existingSecret: ""
    keys: {ca: ca.crt, cert: tls.crt, key: tls.key}
    serverName: ""

# An etcd and an S3 server to test a cluster. Do NOT use them for data that you need: they have no backups, and one disk each.
trial:
  # When Helm creates this etcd, it generates a certificate for mutual TLS. If Helm cannot see the cluster, as with Argo CD, etcd has no TLS.
  etcd:
    enabled: false
    image: {registry: quay.io, repository: coreos/etcd, tag: v3.5.36}
    replicaCount: 3
    persistence: {enabled: true, size: 2Gi, storageClassName: ""}
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}
  s3:
    enabled: false
    image: {repository: versity/versitygw, tag: v1.8.0}
    # The access key is random. If Helm cannot see the cluster, as with Argo CD, the key is derived from the names of namespace and release, which
    # others may know.
    bucketName: profiles
    persistence: {enabled: true, size: 20Gi, storageClassName: ""}
    resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}

# Certificates of the ports, each in a Secret, for example from cert-manager. Changes need no restart. Empty: no TLS for clients.
tls:
  # The public port, for agents, Grafana and `helm test`. keys.ca is the CA certificate that `helm test` uses to check the server (empty: those of the
  # image). keys.clientCa is the CA certificate of the clients. clientAuth: none, request (checks a client certificate if there is one) or require.
  public: {existingSecret: "", keys: {cert: tls.crt, key: tls.key, ca: ca.crt, clientCa: ""}, clientAuth: none}
  # The admin port, which probes and monitors also use.
  admin: {existingSecret: "", keys: {cert: tls.crt, key: tls.key}}
  # Members always call each other with mutual TLS, from a secret in the bucket. Set these values only to use your own certificates instead.
  internal:
    # If enabled, cert-manager creates the certificate, with a CA that only this release uses.
    certManager: {enabled: false}
    # Or your own Secret. Each process uses its certificate as a server and as a client, and admits every certificate of keys.ca.
    # The certificate must contain serverName, or the address of every pod.
    existingSecret: ""
    keys: {cert: tls.crt, key: tls.key, ca: ca.crt}
    serverName: ""
    # If true, members also accept the bucket's secret. Set it while a running cluster moves to these certificates, or away from them
    # (docs/operations/kubernetes.md#use-your-own-certificates).
    optional: false

# A Secret with the file of request tokens (docs/security.md). Changes need no restart. Empty: no token is required.
tokens:
  existingSecret: {name: "", key: tokens}

serviceAccount:
  create: true
  name: ""
  # The identity that the pods use for the bucket: eks.amazonaws.com/role-arn, iam.gke.io/gcp-service-account or azure.workload.identity/client-id.
  annotations: {}
  labels: {}

# One address for all roles of a cluster: the service NAME-gateway. With tls.public, the certificate must also have that name.
gateway:
  enabled: false
  image: {repository: nginxinc/nginx-unprivileged, tag: 1.30-alpine}
  replicaCount: 2
  # Enough for 10,000 agents per pod. With tls.public, each takes 30 kB.
  resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 512Mi}}

ingress:
  enabled: false
  className: ""
  annotations: {}
  labels: {}
  # Paths with dots are ImplementationSpecific if className is empty or names nginx. Set className for any other controller.
  pathType: Prefix
  hosts: []
  tls: []
  # Limits for ingress-nginx, whose defaults refuse large profiles and long queries. Other controllers have their own annotations.
  bodySizeMax: 64m
  # Keep it above `querier.timeout`. `route` uses it too.
  timeoutSeconds: 150
  # A second Ingress for OTLP over gRPC.
  grpc: true
  # If true, /metrics and all other paths of the public port are reachable too.
  exposeAll: false

# For the Gateway API: one HTTPRoute. With `grpc`, it sends gRPC to the pods as cleartext HTTP/2.
route:
  enabled: false
  annotations: {}
  labels: {}
  parentRefs: []
  hostnames: []
  # If true, requests may take `ingress.timeoutSeconds`, and uploads and deletes an hour. A gateway without timeouts may reject the whole route.
  # auto: true, except on GKE, whose own gateway does that.
  timeouts: auto
  grpc: true
  # If true, /metrics and all other paths of the public port are reachable too.
  exposeAll: false

# A proxy in front of the public port that checks users against a password file and sets the tenant. It takes the place of the gateway.
authProxy:
  # Off unless it is true. If you set existingSecret, you must choose true or false.
  enabled:
  image: {repository: nginxinc/nginx-unprivileged, tag: 1.30-alpine}
  replicaCount: 2
  # A Secret with the password file (htpasswd). The user name becomes the tenant. The tenant that the client names is ignored.
  existingSecret: {name: "", key: .htpasswd}
  bodySizeMax: 64m
  resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 256Mi}}

# Closes the admin port and the internal port to other pods, but only if the network plugin enforces policies. `helm test` checks that.
networkPolicy:
  # Off unless it is true. If you set `clients`, you must choose true or false.
  enabled:
  # Who may call the public port. Empty: everybody.
  clients: []
  # Who may scrape the admin port, e.g. [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  # Empty: with serviceMonitor or podMonitor, pods of any namespace with the label app.kubernetes.io/name=prometheus; otherwise none.
  metrics: []
  # Ports of the bucket and of etcd. Empty: those of the configured endpoints. If a service leads to pods, use the ports of the pods. `to` limits the
  # addresses. If the pods use an identity, they can also reach the addresses that issue it.
  storage: {ports: [], to: []}
  etcd: {ports: [], to: []}
  # The same for the place of the backup, which only backups and restores can reach. Set the ports if its endpoint is in backup.existingSecret.
  backup: {ports: [], to: []}
  # Where DNS is. Empty: port 53 of any address, because GKE's Cloud DNS, EKS Auto Mode and caches on the node answer outside of any pod.
  # On OpenShift, port 5353 is open too.
  dns: {to: []}
  # The control plane of a service mesh, without which the proxy in a pod does not start. Istio's port is 15012.
  mesh: {ports: [], to: []}
  # More rules for outgoing connections. The ports of URLs in structuredConfig are already open, for example of trace collectors and remote write.
  extraEgress: []

serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
  scrapeTimeout: 10s
  # If the admin port uses TLS, for example {ca: {secret: {name: flamelake-admin, key: ca.crt}}, serverName: flamelake}
  tlsConfig: {}
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  scrapeTimeout: 10s
  # If the admin port uses TLS, for example {ca: {secret: {name: flamelake-admin, key: ca.crt}}, serverName: flamelake}
  tlsConfig: {}
prometheusRule:
  enabled: false
  labels: {}
  # The address at which you have published the folder docs/runbooks. Empty: each alert names its page of the manual.
  runbookUrl: ""
dashboards:
  enabled: false
  # Labels by which Grafana's sidecar finds the dashboards.
  labels: {grafana_dashboard: "1"}
  annotations: {}

tests:
  # `helm test` pushes a profile and reads it back, and checks the network policy. It uses the image of the server.
  enabled: true
  tenant: helm-test
  podAnnotations: {}
  podLabels: {}
  # URL that gets a POST request at the end. Use it to stop the proxy of a service mesh, which otherwise keeps the pod running:
  # http://127.0.0.1:15020/quitquitquit (Istio), http://127.0.0.1:4191/shutdown (Linkerd).
  thenPost: ""
  # If the server requires tokens: a Secret with a token that has the permissions push and query.
  token: {existingSecret: {name: "", key: token}}
  # If the public port requires client certificates: a Secret with a certificate and its key in one PEM file.
  clientCertificate: {existingSecret: {name: "", key: client.pem}}

# A small process that does the same test all the time. Its metrics are on port 4043 (docs/operations/monitoring.md).
canary:
  enabled: false
  interval: 1m
  tenant: canary
  podAnnotations: {}
  podLabels: {}
  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
  # The same as for tests.
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}

# Profiles the CPU time of every process on every node, with the eBPF profiler of the OpenTelemetry Collector. Its pods are privileged and see
# the processes of their node, so the namespace must allow that (docs/operations/kubernetes.md#profile-every-pod).
profiler:
  enabled: false
  image: {registry: docker.io, repository: otel/opentelemetry-collector-ebpf-profiler, tag: 0.165.0}
  # With multi-tenancy, all profiles belong to this tenant. With tenantPerNamespace, only those of processes outside of pods do.
  tenant: pods
  # The same as for tests. The token needs the permission `push`.
  token: {existingSecret: {name: "", key: token}}
  clientCertificate: {existingSecret: {name: "", key: client.pem}}
  # If enabled, the profiler also records where threads wait. It picks one of `oneWaitIn` waits at random, so a smaller number costs more CPU time.
  offCpu: {enabled: false, oneWaitIn: 100}
  # Merged over the Collector's configuration, for example {receivers: {profiling: {samples_per_second: 97}}}.
  config: {}
  resources: {requests: {cpu: 50m, memory: 256Mi}, limits: {memory: 1Gi}}
  # Empty: privileged.
  securityContext: {}
  nodeSelector: {}
  # Empty: all nodes except virtual ones, such as those of Fargate.
  affinity: {}
  tolerations: [{operator: Exists}]
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}

# Runs Grafana Alloy on every node. It scrapes the Go programs in pods with the annotations `profiles.grafana.com/…`, and needs no privileges.
# The values below `alloy.alloy` and `alloy.controller` of a Pyroscope installation may stay (docs/migration.md#values-of-the-helm-chart).
alloy:
  enabled: false
  # Also profiles the CPU time of every pod by eBPF, with the privileges of `profiler`. With either, CPU profiles are not scraped.
  ebpf: false
  image: {registry: docker.io, repository: grafana/alloy, tag: v1.20.0}
  # The same as for `profiler`.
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

# If enabled, the profiles of both agents go to one tenant for each namespace, such as `ns-shop` (docs/operations/tenants.md#a-tenant-for-each-team). It requires
# flamelake.multitenancyEnabled. The agents' token must allow their own tenant and the pattern of the prefix, as in `pods,~ns-*`.
tenantPerNamespace:
  enabled: false
  prefix: ns-
  # A label of namespaces, such as `team`. Namespaces with the same value share a tenant, and those without it keep their own. Profiles get the
  # result as their label `team`. Empty: only the name of the namespace counts.
  label: ""

# Runs `flamelake admin backup` on a schedule, and installs the Job for restores (docs/runbooks/backup.md).
backup:
  # Off unless it is true. If you set the place of the backup, you must choose true or false.
  enabled:
  schedule: "0 3 * * *"
  # How long older snapshots are kept. Empty: only the newest.
  keep: 7d
  # A run that takes longer is stopped, so that it cannot hold up the next one.
  activeDeadlineSeconds: 43200
  # The alert FlamelakeBackupMissing fires if the last successful run began longer ago. Use the interval of the schedule plus the deadline.
  ageMax: 36h
  # These make the proxy of a service mesh end with the backup. Before Istio 1.24, set the label `sidecar.istio.io/inject: "false"` instead.
  podAnnotations:
    sidecar.istio.io/nativeSidecar: "true"
    config.alpha.linkerd.io/proxy-enable-native-sidecar: "true"
  podLabels: {}
  # The place of the backup: keys of `storage` without that prefix, for example {backend: s3, s3.bucket-name: profiles-backup}.
  to: {}
  # A configuration file with further keys of `storage` for that place, such as its credentials.
  existingSecret: {name: "", key: backup.yaml}
  # Names, and patterns such as ~ns-*. Empty: all tenants.
  tenants: []
  resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 1Gi}}
  # For a backup to a volume.
  extraVolumes: []
  extraVolumeMounts: []

# More objects to install. They may contain template expressions.
extraObjects: []
