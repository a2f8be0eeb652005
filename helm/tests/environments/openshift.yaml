# OpenShift. It gives each project its own user and group IDs and refuses pods that name others, so these values remove them from all pods.
# The chart recognises OpenShift, and opens the port of its DNS pods. `helm template` needs `--api-versions security.openshift.io/v1` for that.
architecture: {microservices: {enabled: true}}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1, existingSecret: {name: flamelake-bucket}}
etcd: {enabled: true, tls: {certManager: {enabled: true}}}
gateway: {enabled: true}
flamelake:
  podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
networkPolicy: {enabled: true}
