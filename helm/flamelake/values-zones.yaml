# As values-microservices.yaml, but with the ingesters in three zones. Each zone has its own StatefulSet, so that you can update one zone at a time.
# If a zone is lost, no acknowledged profile is lost, because the log is in the bucket.
architecture:
  microservices:
    enabled: true
  zones:
    - {name: a, topologyZone: eu-central-1a}  # change
    - {name: b, topologyZone: eu-central-1b}  # change
    - {name: c, topologyZone: eu-central-1c}  # change
storage:
  backend: s3
  s3:
    bucketName: flamelake-profiles            # change
    region: eu-central-1                      # change
externalEtcd:
  endpoints: [etcd-0.etcd:2379, etcd-1.etcd:2379, etcd-2.etcd:2379]   # change
flamelake:
  components:
    ingester:
      replicaCount: 2                         # in each zone
    distributor: {replicaCount: 3}
    store-gateway: {replicaCount: 3}
    querier: {replicaCount: 3}
networkPolicy:
  enabled: true
