# What tenantPerNamespace adds to profiler.yaml. Only Kubernetes may decide the attributes `namespace` and `team`, because they choose the tenant.
# But a pod can set resource attributes by its annotations, and a process can publish its own. An annotation's name cannot contain a colon.
{{- $label := .Values.tenantPerNamespace.label }}
namespaceLabels:
  - {from: namespace, key: kubernetes.io/metadata.name, tag_name: "flamelake:namespace"}
  {{- if $label }}
  - {from: namespace, key: {{ quote $label }}, tag_name: "flamelake:team"}
  {{- end }}
processors:
  resource/distrust:
    attributes:
      - {action: delete, key: "flamelake:namespace"}
      - {action: delete, key: k8s.namespace.name}
      {{- if $label }}
      - {action: delete, key: "flamelake:team"}
      {{- end }}
  resource/namespace:
    attributes:
      - {action: delete, key: namespace}
      - {action: insert, key: namespace, from_attribute: "flamelake:namespace"}
      - {action: delete, key: "flamelake:namespace"}
      {{- if $label }}
      - {action: delete, key: team}
      - {action: insert, key: team, from_attribute: "flamelake:team"}
      - {action: insert, key: team, from_attribute: namespace}
      - {action: delete, key: "flamelake:team"}
      {{- end }}
