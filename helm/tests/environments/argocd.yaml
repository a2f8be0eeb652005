# Argo CD. It updates one zone of ingesters after the other, so the job that does this for Helm is off. The canary replaces `helm test`.
architecture:
  microservices: {enabled: true}
  zones:
    - {name: a, topologyZone: eu-central-1a}
    - {name: b, topologyZone: eu-central-1b}
    - {name: c, topologyZone: eu-central-1c}
  zoneRollout: {enabled: false}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
etcd: {enabled: true, tls: {certManager: {enabled: true}}}
flamelake: {components: {ingester: {replicaCount: 1}}}
tests: {enabled: false}
canary: {enabled: true}
