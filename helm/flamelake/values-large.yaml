# A cluster for up to 20,000 pods of 1,000 services, which send 6,700 profiles per second. Add your bucket and your etcd in a second values file.
# The sizes are calculated from docs/operations/sizing.md. They leave room for the loss of one pod of each role.
# With multi-tenancy, also raise ingestion_rate_mb of each large tenant to 15 for every 1,000 pods.
architecture:
  microservices:
    enabled: true
gateway:
  enabled: true
  replicaCount: 3
  resources: {requests: {cpu: "1", memory: 256Mi}, limits: {memory: 1Gi}}
flamelake:
  components:
    # Distributors and ingesters each need 1 core for 400 profiles per second.
    distributor: {replicaCount: 6, resources: {requests: {cpu: 3500m, memory: 1Gi}, limits: {memory: 4Gi}}}
    # Five ingesters have the 26 GB that the rows and symbols need. The memory request is equal to the limit.
    ingester: {replicaCount: 6, resources: {requests: {cpu: 3500m}, limits: {memory: 6Gi}}}
    # 35 MB for each service.
    store-gateway: {replicaCount: 3, resources: {requests: {cpu: "2", memory: 16Gi}, limits: {memory: 16Gi}}}
    querier: {replicaCount: 3, resources: {requests: {cpu: "2", memory: 4Gi}, limits: {memory: 8Gi}}}
    # 1 for 400 profiles per second of one large tenant. Many small tenants need far fewer.
    compactor: {replicaCount: 18, resources: {requests: {cpu: 500m, memory: 2Gi}, limits: {memory: 4Gi}}}
