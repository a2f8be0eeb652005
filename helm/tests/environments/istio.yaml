# Istio with mutual TLS in mode STRICT. The mesh protects the public port. Members call each other by pod address, which the mesh does not know.
# Their port therefore has its own certificate. The admin port is outside of the mesh too, so only the network policy protects it.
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
tls: {internal: {certManager: {enabled: true}}}
networkPolicy: {enabled: true}
tests: {thenPost: "http://127.0.0.1:15020/quitquitquit"}
