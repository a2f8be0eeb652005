# Google Kubernetes Engine. The pods use the bucket as a Google service account (workload identity).
architecture: {microservices: {enabled: true}}
serviceAccount:
  annotations: {iam.gke.io/gcp-service-account: flamelake@my-project.iam.gserviceaccount.com}
storage:
  backend: gcs
  gcs: {bucketName: flamelake-profiles}
etcd: {enabled: true, tls: {certManager: {enabled: true}}}
# GKE ignores the policy unless the cluster has Dataplane V2 or network policy enforcement.
networkPolicy: {enabled: true}
# GKE's gateway rejects a route with timeouts, and `helm template` cannot see that the cluster is GKE.
route: {timeouts: false}
