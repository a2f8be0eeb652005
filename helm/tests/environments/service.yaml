# A service for paying customers on Amazon EKS (docs/operations/service.md).
architecture: {microservices: {enabled: true}}
serviceAccount:
  annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/flamelake"}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
etcd:
  enabled: true
  tls: {certManager: {enabled: true}}
  persistence: {storageClassName: gp2}

flamelake:
  multitenancyEnabled: true
  structuredConfig:
    # A push under a mistyped name is refused, and does not create a tenant.
    auth: {require-created-tenants: true}
    findings: {link-url: "https://profiles.example.org"}
    # These apply to each tenant whose plan does not set them.
    limits:
      retention_period: 30d
      max_stored_bytes: 50GiB
      max_query_concurrency: 4
      findings_receiver_hosts: ["hooks.slack.com:443"]
tokens: {existingSecret: {name: flamelake-tokens}}

gateway: {enabled: true}
ingress:
  enabled: true
  className: nginx
  hosts: [profiles.example.org]
  tls: [{secretName: flamelake-tls, hosts: [profiles.example.org]}]
networkPolicy:
  enabled: true
  # For the customers' receivers.
  extraEgress: [{ports: [{port: 443, protocol: TCP}]}]

backup:
  enabled: true
  to: {backend: s3, s3.bucket-name: flamelake-backup, s3.region: eu-west-1}

# The canary sends its requests through the gateway, so the objectives include what fails there.
canary:
  enabled: true
  token: {existingSecret: {name: flamelake-tokens}}
tests:
  token: {existingSecret: {name: flamelake-tokens}}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
dashboards: {enabled: true}
