# A cluster with a workload for each role. It needs your own bucket and etcd: edit the marked lines.
architecture:
  microservices:
    enabled: true
storage:
  backend: s3
  s3:
    bucketName: flamelake-profiles            # change
    region: eu-central-1                      # change
externalEtcd:
  endpoints: [etcd-0.etcd:2379, etcd-1.etcd:2379, etcd-2.etcd:2379]   # change
# serviceAccount: {annotations: {eks.amazonaws.com/role-arn: arn:aws:iam::123456789012:role/flamelake}}
flamelake:
  components:
    distributor:
      autoscaling: {enabled: true, minReplicas: 2, maxReplicas: 20}
    querier:
      autoscaling: {enabled: true, minReplicas: 2, maxReplicas: 20}
networkPolicy:
  enabled: true
