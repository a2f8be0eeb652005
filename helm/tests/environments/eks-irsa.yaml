# Amazon EKS. The pods read and write the bucket as an IAM role that trusts their service account (IRSA).
architecture: {microservices: {enabled: true}}
serviceAccount:
  annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/flamelake"}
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
