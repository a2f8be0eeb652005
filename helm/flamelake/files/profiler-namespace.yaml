# What tenantPerNamespace adds to profiler.yaml. Only Kubernetes may decide the attribute `namespace`, because it chooses the tenant. But a pod
# can set resource attributes by its annotations, and a process can publish its own. An annotation's name cannot contain a colon.
namespaceLabel: {from: namespace, key: kubernetes.io/metadata.name, tag_name: "flamelake:namespace"}
processors:
  resource/distrust:
    attributes:
      - {action: delete, key: "flamelake:namespace"}
      - {action: delete, key: k8s.namespace.name}
  resource/namespace:
    attributes:
      - {action: delete, key: namespace}
      - {action: insert, key: namespace, from_attribute: "flamelake:namespace"}
      - {action: delete, key: "flamelake:namespace"}
