# Istio with mutual TLS in mode STRICT. The mesh protects the public port. Members call each other by pod address, which the mesh does not know.
# Their port therefore bypasses the mesh, and has its own mutual TLS. The admin port bypasses it too. There, other pods get only probes and metrics.
architecture: {microservices: {enabled: true}}
storage:
  backend: s3
  s3: {bucketName: flamelake-profiles, region: eu-central-1}
etcd:
  enabled: true
  tls: {certManager: {enabled: true}}
  podLabels: {sidecar.istio.io/inject: "false"}
flamelake:
  podAnnotations:
    traffic.sidecar.istio.io/excludeInboundPorts: "4041,9095"
    traffic.sidecar.istio.io/excludeOutboundPorts: "2379,9095"
networkPolicy:
  enabled: true
  # The proxies get their configuration and certificates from istiod.
  mesh:
    ports: [15012]
    to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: istio-system}}}]
tests: {thenPost: "http://127.0.0.1:15020/quitquitquit"}
