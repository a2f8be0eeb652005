{{/* How Alloy runs, as {content, configMap, file, isUsersConfig, isCluster, replicas}. The chart's configuration selects the pods of its own node,
so it runs on every node. A configuration of the user was written for Alloy's own chart, so it gets what that chart's values ask for. */}}
{{- define "flamelake.alloyPlan" -}}
{{- $inner := default dict .Values.alloy.alloy -}}
{{- $controller := default dict .Values.alloy.controller -}}
{{- $given := default dict $inner.configMap -}}
{{- /* That is the name of the configuration that Pyroscope's chart wrote. */ -}}
{{- $isExternal := and (not (empty $given.name)) (ne (toString $given.name) "alloy-config-pyroscope") (eq (toString $given.create) "false") -}}
{{- $isUsersConfig := or $isExternal (not (empty $given.content)) -}}
{{- $plan := dict "content" (default "" $given.content) "configMap" "" "file" "config.alloy" "isUsersConfig" $isUsersConfig -}}
{{- if $isExternal }}{{ $_ := mergeOverwrite $plan (dict "configMap" $given.name "file" (default "config.alloy" $given.key)) }}{{ end -}}
{{- $_ := set $plan "isCluster" (and $isUsersConfig (dig "clustering" "enabled" true $inner)) -}}
{{- if and $isUsersConfig (not .Values.alloy.ebpf) (has (default "" $controller.type | lower) (list "deployment" "statefulset")) -}}
{{- $_ := set $plan "replicas" (toString (dig "replicas" 1 $controller)) -}}
{{- end -}}
{{- toYaml $plan -}}
{{- end }}

{{/* The configuration of Alloy. Called with {root, values, scrapesCpu}. */}}
{{- define "flamelake.alloyConfig" -}}
{{- $root := .root -}}{{- $own := .values -}}
{{- $hasCa := and $root.Values.tls.public.existingSecret $root.Values.tls.public.keys.ca -}}
{{- $teamLabel := and $root.Values.tenantPerNamespace.enabled $root.Values.tenantPerNamespace.label -}}
pyroscope.write "flamelake" {
  endpoint {
    url = "{{ include "flamelake.scheme" (dict "root" $root "port" "http") | lower }}://{{ include "flamelake.pushService" $root }}:{{ $root.Values.flamelake.service.port }}"
    {{- if include "flamelake.isMulti" $root }}
    headers = { "X-Scope-OrgID" = sys.env("FLAMELAKE_TENANT") }
    {{- end }}
    {{- if $own.token.existingSecret.name }}
    bearer_token = sys.env("FLAMELAKE_TOKEN")
    {{- end }}
    {{- if or $hasCa $own.clientCertificate.existingSecret.name }}
    tls_config {
      {{- if $hasCa }}
      ca_file = "/authorities/ca.crt"
      {{- end }}
      {{- if $own.clientCertificate.existingSecret.name }}
      cert_file = "/certificate/client.pem"
      key_file = "/certificate/client.pem"
      {{- end }}
    }
    {{- end }}
  }
}

discovery.kubernetes "pods" {
  role = "pod"
  selectors {
    role = "pod"
    field = "spec.nodeName=" + sys.env("NODE_NAME")
  }
  {{- if $teamLabel }}
  attach_metadata {
    namespace = true
  }
  {{- end }}
}

// There is a target for each declared port, and one for each container that declares no port.
discovery.relabel "pods" {
  targets = discovery.kubernetes.pods.targets
  {{- $pod := "__meta_kubernetes_pod" }}
  {{- include "flamelake.alloyRule" (dict "action" "keep" "from" (list (print $pod "_phase")) "regex" "Running") }}
  {{- include "flamelake.alloyRule" (dict "action" "labelmap" "regex" (print $pod "_label_(.+)")) }}
  {{- include "flamelake.alloyRule" (dict "to" "namespace" "from" (list "__meta_kubernetes_namespace")) }}
  {{- if $teamLabel }}
  {{- include "flamelake.alloyRule" (dict "to" "team" "from" (list "namespace")) }}
  {{- include "flamelake.alloyRule" (dict "to" "team" "from" (list (print "__meta_kubernetes_namespace_label_" (regexReplaceAll "[^A-Za-z0-9_]" $teamLabel "_")))) }}
  {{- end }}
  {{- include "flamelake.alloyRule" (dict "to" "pod" "from" (list (print $pod "_name"))) }}
  {{- include "flamelake.alloyRule" (dict "to" "container" "from" (list (print $pod "_container_name"))) }}
  {{- include "flamelake.alloyRule" (dict "to" "node" "from" (list (print $pod "_node_name"))) }}
  {{- include "flamelake.alloyRule" (dict "to" "k8s_job_name" "from" (list (print $pod "_controller_kind") (print $pod "_controller_name")) "regex" "Job;(.+)") }}
  {{- range list "service_repository" "service_git_ref" "service_root_path" }}
  {{- include "flamelake.alloyRule" (dict "to" . "from" (list (print $pod "_annotation_profiles_grafana_com_" .))) }}
  {{- end }}
  {{- /* OpenTelemetry's convention, which the Collector follows: DIGEST, TAG or TAG@DIGEST. */}}
  {{- range list "[^@]*@(.+)" "[^@]*:([^:/@]+(@.+)?)" }}
  {{- include "flamelake.alloyRule" (dict "to" "version" "from" (list (print $pod "_container_image")) "regex" .) }}
  {{- end }}
  {{- include "flamelake.alloyVersion" . }}
  {{- include "flamelake.alloyService" . }}
}
{{- if $own.ebpf }}

pyroscope.ebpf "node" {
  targets = discovery.relabel.pods.output
  forward_to = [pyroscope.write.flamelake.receiver]
}
{{- end }}
{{- /* For each annotation, the name that Alloy has for the profile. */}}
{{- $kinds := dict "cpu" "process_cpu" "memory" "memory" "goroutine" "goroutine" "block" "block" "mutex" "mutex" "fgprof" "fgprof" }}
{{- range $kind, $_ := ternary $kinds (omit $kinds "cpu") .scrapesCpu }}
{{ include "flamelake.alloyTargets" $kind }}

pyroscope.scrape "{{ $kind }}" {
  targets = array.concat(discovery.relabel.{{ $kind }}.output, discovery.relabel.{{ $kind }}_undeclared.output)
  forward_to = [pyroscope.write.flamelake.receiver]
  // With a redirect, a pod could have the profiles of any other pod stored as its own.
  follow_redirects = false
  profiling_config {
    {{- range $other, $profile := $kinds }}
    profile.{{ $profile }} {
      enabled = {{ eq $other $kind }}
    }
    {{- end }}
  }
}
{{- end }}
{{ end }}

{{/* The rules that name the service. They follow the Collector of files/profiler.yaml, so that both agents give a pod the same name. */}}
{{- define "flamelake.alloyService" }}
  {{- $pod := "__meta_kubernetes_pod" }}
  {{- $controller := list (print $pod "_controller_kind") (print $pod "_controller_name") }}
  // Each rule replaces the name of the rules before it. The first four find the workload.
  {{- include "flamelake.alloyRule" (dict "to" "service_name" "from" (list "pod")) }}
  {{- include "flamelake.alloyRule" (dict "to" "service_name" "from" $controller "regex" "(?:ReplicaSet|StatefulSet|DaemonSet|Job);(.+)") }}
  {{- include "flamelake.alloyRule" (dict "to" "service_name" "from" (append $controller (print $pod "_label_pod_template_hash")) "regex" "ReplicaSet;(.+)-[^-]+;.+") }}
  {{- include "flamelake.alloyRule" (dict "to" "service_name" "from" $controller "regex" "Job;(.+)-[0-9]{8}") }}
  {{- range list "label_resource_opentelemetry_io_service_name" "label_app_kubernetes_io_name" "label_app_kubernetes_io_instance"
    "annotation_pyroscope_io_service_name" "annotation_profiles_grafana_com_service_name" "annotation_resource_opentelemetry_io_service_name" }}
  {{- include "flamelake.alloyRule" (dict "to" "service_name" "from" (list (printf "%s_%s" $pod .))) }}
  {{- end }}
{{- end }}

{{/* The rules that take the version from the pod as a whole. */}}
{{- define "flamelake.alloyVersion" }}
  {{- range list "label_app_kubernetes_io_version" "annotation_resource_opentelemetry_io_service_version" }}
  {{- include "flamelake.alloyRule" (dict "to" "version" "from" (list (print "__meta_kubernetes_pod_" .))) }}
  {{- end }}
{{- end }}

{{/* The targets of one kind of profile. Called with the name of the kind in the annotations.

A rule sees one target at a time, so it cannot know whether another container declares the port. The pods in which one does are therefore
collected in a regular expression, which removes them from the remaining targets. The functions of Alloy that join lists are experimental. */}}
{{- define "flamelake.alloyTargets" }}
{{- $pod := "__meta_kubernetes_pod" }}
{{- $annotation := printf "%s_annotation_profiles_grafana_com_%s" $pod . }}
{{- $number := print $annotation "_port" }}
{{- $name := print $annotation "_port_name" }}
{{- $ownNumber := print $pod "_container_port_number" }}
{{- $ownName := print $pod "_container_port_name" }}
discovery.relabel "{{ . }}_annotated" {
  targets = discovery.relabel.pods.output
  {{- include "flamelake.alloyRule" (dict "action" "keep" "from" (list (print $annotation "_scrape")) "regex" "true") }}
  {{- include "flamelake.alloyRule" (dict "to" "__address__" "from" (list (print $pod "_ip") $number) "regex" "([^:]+);([0-9]+)" "value" "$1:$2") }}
  {{- include "flamelake.alloyRule" (dict "to" "__address__" "from" (list (print $pod "_ip") $number) "regex" "(.*:.*);([0-9]+)" "value" "[$1]:$2") }}
  {{- include "flamelake.alloyRule" (dict "to" "__scheme__" "from" (list (print $annotation "_scheme")) "regex" "(https?)") }}
  {{- include "flamelake.alloyRule" (dict "to" "__profile_path__" "from" (list (print $annotation "_path"))) }}
}

// The container that declares the port. If the annotations name no port, each declared port is scraped, except those of sidecars.
discovery.relabel "{{ . }}" {
  targets = discovery.relabel.{{ . }}_annotated.output
  {{- include "flamelake.alloyRule" (dict "action" "keep" "from" (list $ownNumber)) }}
  {{- include "flamelake.alloyRule" (dict "action" "drop" "from" (list (print $pod "_container_port_protocol")) "regex" "UDP|SCTP") }}
  {{- include "flamelake.alloyRule" (dict "to" "__tmp_number" "from" (list $ownNumber)) }}
  {{- include "flamelake.alloyRule" (dict "to" "__tmp_number" "from" (list $number)) }}
  {{- include "flamelake.alloyRule" (dict "action" "keepequal" "to" "__tmp_number" "from" (list $ownNumber)) }}
  {{- include "flamelake.alloyRule" (dict "to" "__tmp_name" "from" (list $ownName)) }}
  {{- include "flamelake.alloyRule" (dict "to" "__tmp_name" "from" (list $number $name) "regex" ";(.+)") }}
  {{- include "flamelake.alloyRule" (dict "action" "keepequal" "to" "__tmp_name" "from" (list $ownName)) }}
  {{- include "flamelake.alloyRule" (dict "action" "drop" "from" (list $number $name "container") "regex" ";;(istio|linkerd)-proxy") }}
  {{- include "flamelake.alloyRule" (dict "action" "drop" "from" (list $number $name (print $pod "_container_init")) "regex" ";;true") }}
}

// The ids of those pods, each between two bars.
discovery.relabel "{{ . }}_declaring_pods" {
  targets = discovery.relabel.{{ . }}.output
  {{- include "flamelake.alloyRule" (dict "to" "id" "from" (list (print $pod "_uid")) "value" "|$1|") }}
  {{- include "flamelake.alloyRule" (dict "action" "labelkeep" "regex" "id") }}
}

// The pods in which no container declares the port. Without the labels of a container, their targets are equal, and Alloy scrapes one.
discovery.relabel "{{ . }}_undeclared" {
  targets = discovery.relabel.{{ . }}_annotated.output
  {{- include "flamelake.alloyRule" (dict "action" "keep" "from" (list $number) "regex" "[0-9]+") }}
  rule {
    action = "drop"
    source_labels = ["{{ $pod }}_uid"]
    regex = string.replace(string.format("%v", discovery.relabel.{{ . }}_declaring_pods.output), "[", "")
  }
  {{- include "flamelake.alloyRule" (dict "action" "labeldrop" "regex" "container|version") }}
  {{- include "flamelake.alloyRule" (dict "to" "version" "from" (list (print $pod "_label_version"))) }}
  {{- include "flamelake.alloyVersion" . }}
}
{{- end }}

{{/* One rule of relabelling. By default it copies a value that is not empty. Called with some of {action, from, to, regex, value}. */}}
{{- define "flamelake.alloyRule" }}
  rule {
    action = "{{ default "replace" .action }}"
    {{- with .from }}
    source_labels = {{ toJson . }}
    {{- end }}
    {{- if ne (toString .action) "keepequal" }}
    regex = {{ toJson (default "(.+)" .regex) }}
    {{- end }}
    {{- with .to }}
    target_label = "{{ . }}"
    {{- end }}
    {{- with .value }}
    replacement = "{{ . }}"
    {{- end }}
  }
{{- end }}
