# Pods and services have IPv6 addresses only.
architecture: {microservices: {enabled: true}}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
externalEtcd: {endpoints: ["[fd00:10::1]:2379", "[fd00:10::2]:2379", "[fd00:10::3]:2379"]}
networkPolicy: {enabled: true}
