{{/* The eBPF profiler of the OpenTelemetry Collector on every node (docs/operations/kubernetes.md#profile-every-pod). */}}
{{- include "flamelake.adopt" . }}
{{- $own := .Values.profiler }}
{{- if $own.enabled }}
{{- $headers := dict }}
{{- if include "flamelake.isMulti" . }}{{ $_ := set $headers "x-scope-orgid" $own.tenant }}{{ end }}
{{- if $own.token.existingSecret.name }}{{ $_ := set $headers "authorization" "Bearer ${env:FLAMELAKE_TOKEN}" }}{{ end }}
{{- $tls := dict "insecure" (eq (include "flamelake.scheme" (dict "root" . "port" "http")) "HTTP") }}
{{- if and .Values.tls.public.existingSecret .Values.tls.public.keys.ca }}{{ $_ := set $tls "ca_file" "/authorities/ca.crt" }}{{ end }}
{{- if $own.clientCertificate.existingSecret.name }}{{ $_ := merge $tls (dict "cert_file" "/certificate/client.pem" "key_file" "/certificate/client.pem") }}{{ end }}
{{- $config := .Files.Get "files/profiler.yaml" | fromYaml }}
{{- $endpoint := printf "%s://%s:%v" (ternary "http" "https" $tls.insecure) (include "flamelake.pushService" .) .Values.flamelake.service.port }}
{{- $_ := set $config "exporters" (dict "otlp_http" (dict "endpoint" $endpoint "headers" $headers "tls" $tls)) }}
{{- $config = mergeOverwrite $config (deepCopy $own.config) }}
{{- /* This comes after the user's configuration, whose lists would otherwise replace these steps. */}}
{{- if $own.offCpu.enabled }}
{{- $added := tpl (.Files.Get "files/profiler-off-cpu.yaml") . | fromYaml }}
{{- $_ := set $config "extensions" (merge (default dict $config.extensions) $added.extensions) }}
{{- $_ := merge $config.processors $added.processors }}
{{- $_ := set $config.receivers.profiling "probes" (append (default list $config.receivers.profiling.probes) "offcpu") }}
{{- $_ := set $config.service "extensions" (append (default list $config.service.extensions) "offcpu") }}
{{- $pipeline := $config.service.pipelines.profiles }}
{{- $_ := set $pipeline "processors" (append (default list $pipeline.processors) "transform/off_cpu") }}
{{- end }}
{{- if .Values.tenantPerNamespace.enabled }}
{{- $added := tpl (.Files.Get "files/profiler-namespace.yaml") . | fromYaml }}
{{- $extract := $config.processors.k8s_attributes.extract }}
{{- $_ := set $extract "labels" (concat (default list $extract.labels) $added.namespaceLabels) }}
{{- $_ := mergeOverwrite $config.processors $added.processors }}
{{- $pipeline := $config.service.pipelines.profiles }}
{{- $_ := set $pipeline "processors" (concat (list "resource/distrust") (default list $pipeline.processors) (list "resource/namespace")) }}
{{- end }}
{{- include "flamelake.agent" (dict "root" . "agent" "profiler" "values" $own "image" $own.image "usesEbpf" true
  "file" "collector.yaml" "config" (toYaml $config)
  "args" (list "--config=/etc/agent/collector.yaml" "--feature-gates=service.profilesSupport")) }}
{{- end }}
