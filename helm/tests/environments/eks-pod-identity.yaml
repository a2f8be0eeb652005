# Amazon EKS with Pod Identity. The association of the role names this service account, which needs no annotation.
architecture: {microservices: {enabled: true}}
serviceAccount: {name: flamelake}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
etcd:
  enabled: true
  tls: {certManager: {enabled: true}}
  # EKS has no default StorageClass. gp2 requires the add-on aws-ebs-csi-driver. In Auto Mode, create a class and name it here.
  persistence: {storageClassName: gp2}
# EKS ignores the policy unless the add-on vpc-cni has enableNetworkPolicy.
networkPolicy: {enabled: true}
