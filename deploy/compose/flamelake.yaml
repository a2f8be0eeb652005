# What every process of the cluster shares; the target comes by flag, name and address are the host's.
server:
  http-listen-address: "::"
  admin-listen-port: 4041   # not published: metrics for Prometheus, and operators' routes from inside the container
ring:
  etcd:
    endpoints: [etcd-0:2379, etcd-1:2379, etcd-2:2379]
storage:
  backend: s3
  s3:
    endpoint: s3:7070
    bucket-name: profiles
    access-key-id: flamelake
    secret-access-key: flamelake-secret
    insecure: true
    force-path-style: true
