# The configuration of the profiler. The chart adds the exporter.
receivers:
  profiling:
    # Each report is a profile of each process, so this is the interval of Pyroscope's agents.
    reporter_interval: 15s
    # A node that is itself a container, as in kind, has other process ids than its kernel.
    pid_namespace_translation_mode: auto
processors:
  # The profiler reads OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES of each process, and k8s_attributes would keep their values. Alloy cannot
  # read them, so a pod would have two names and two versions. They are therefore only the fallback of transform/node.
  transform/process:
    error_mode: ignore
    profile_statements:
      - set(resource.attributes["process.service.name"], resource.attributes["service.name"]) where resource.attributes["service.name"] != nil
      - set(resource.attributes["process.service.version"], resource.attributes["service.version"]) where resource.attributes["service.version"] != nil
      - delete_matching_keys(resource.attributes, "^service[.](name|version)$")
  k8s_attributes:
    filter: {node_from_env_var: NODE_NAME}
    pod_association: [{sources: [{from: resource_attribute, name: container.id}]}]
    extract:
      metadata: [service.name, service.version, k8s.namespace.name, k8s.pod.name, k8s.container.name, k8s.node.name, k8s.job.name, container.id]
      # For the name of the service, a later rule replaces an earlier one. templates/_alloy.tpl has the same order.
      labels:
        - {from: pod, key: resource.opentelemetry.io/service.name, tag_name: service.name}
      annotations:
        - {from: pod, key: pyroscope.io/service_name, tag_name: service.name}
        - {from: pod, key: profiles.grafana.com/service_name, tag_name: service.name}
        - {from: pod, key: profiles.grafana.com/service_repository, tag_name: service_repository}
        - {from: pod, key: profiles.grafana.com/service_git_ref, tag_name: service_git_ref}
        - {from: pod, key: profiles.grafana.com/service_root_path, tag_name: service_root_path}
      otel_annotations: true
  # Gives each process its node, and a service if it belongs to no pod. The first group that finds a name wins.
  # The name of a workload cannot contain a slash.
  transform/node:
    error_mode: ignore
    profile_statements:
      - statements:
          - set(resource.attributes["k8s.node.name"], "${env:NODE_NAME}")
      - conditions: ['resource.attributes["service.version"] == nil']
        statements:
          - set(resource.attributes["service.version"], resource.attributes["process.service.version"]) where resource.attributes["process.service.version"] != nil
      - conditions: ['resource.attributes["service.name"] == nil']
        statements:
          - set(resource.attributes["service.name"], resource.attributes["process.service.name"]) where resource.attributes["process.service.name"] != nil
      - conditions: ['resource.attributes["service.name"] == nil']
        statements:
          - set(resource.attributes["service.name"], "node/kubelet") where IsMatch(resource.attributes["process.executable.name"], "^kubelet")
          - set(resource.attributes["service.name"], "node/container-runtime") where IsMatch(resource.attributes["process.executable.name"], "^(containerd|crio|conmon|dockerd|cri-dockerd|runc|crun)([- ]|$)")
      - conditions: ['resource.attributes["service.name"] == nil']
        statements:
          - set(resource.attributes["service.name"], "node/other-containers") where resource.attributes["container.id"] != nil
      # A thread of the kernel has no executable.
      - conditions: ['resource.attributes["service.name"] == nil']
        statements:
          - set(resource.attributes["service.name"], "node/kernel") where resource.attributes["process.executable.name"] == nil
          - set(resource.attributes["service.name"], "node/other") where resource.attributes["process.executable.name"] != nil
service:
  pipelines:
    profiles: {receivers: [profiling], processors: [transform/process, k8s_attributes, transform/node], exporters: [otlp_http]}
