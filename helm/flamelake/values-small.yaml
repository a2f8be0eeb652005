# A cluster for up to 300 pods of 50 services, which send 100 profiles per second. Add your bucket and your etcd in a second values file.
# The sizes are calculated from docs/operations/sizing.md. They leave room for the loss of one pod of each role that has several.
architecture:
  microservices:
    enabled: true
gateway:
  enabled: true
  resources: {requests: {cpu: 50m, memory: 64Mi}}
flamelake:
  components:
    # Distributors and ingesters each need 1 core for 400 profiles per second. To fit a node with two cores, a lone distributor has no spare CPU requested.
    distributor: {replicaCount: 2, resources: {requests: {cpu: 150m, memory: 128Mi}, limits: {memory: 1Gi}}}
    # Three times the 40 MB of rows and the 300 MB of symbols fit into two ingesters. The memory request is equal to the limit.
    ingester: {replicaCount: 3, resources: {requests: {cpu: 100m}, limits: {memory: 640Mi}}}
    # 35 MB for each service.
    store-gateway: {replicaCount: 2, resources: {requests: {cpu: 100m, memory: 512Mi}, limits: {memory: 2Gi}}}
    querier: {replicaCount: 2, resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 2Gi}}}
    compactor: {replicaCount: 1, resources: {requests: {cpu: 200m, memory: 512Mi}, limits: {memory: 4Gi}}}
