{{/* What a cluster cannot run. Kubernetes would accept the objects, and their pods would wait or profile nothing. A template cannot find out
whether it may list a kind, and Helm fails if it may not. So these checks need clusterChecks.enabled, and NOTES.txt warns without them. */}}

{{/* The objects of one kind in the cluster, as {items}. Called with {root, apiVersion, kind}. */}}
{{- define "flamelake.listed" -}}
{{- $items := list -}}
{{- if .root.Values.clusterChecks.enabled }}{{ $items = default list (lookup .apiVersion .kind "" "").items }}{{ end -}}
{{- dict "items" $items | toJson -}}
{{- end }}

{{/* Not empty on GKE. Argo CD passes the cluster's APIs, but may cut the vendor's suffix off its version. */}}
{{- define "flamelake.isGke" -}}
{{- if or (contains "-gke." .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "networking.gke.io/v1") }}true{{ end -}}
{{- end }}

{{/* The values that leave the StorageClass of a volume to the cluster, with commas. */}}
{{- define "flamelake.classlessVolumes" -}}
{{- $volumes := dict -}}
{{- range $name, $workload := fromYaml (include "flamelake.workloads" .) -}}
{{- $_ := set $volumes (ternary "flamelake" (printf "flamelake.components.%s" (regexReplaceAll "-zone-.*" $name "")) (eq $name "all")) $workload.persistence -}}
{{- end -}}
{{- range $path, $part := dict "etcd" .Values.etcd "trial.etcd" .Values.trial.etcd "trial.s3" .Values.trial.s3 -}}
{{- if $part.enabled }}{{ $_ := set $volumes $path $part.persistence }}{{ end -}}
{{- end -}}
{{- $keys := list -}}
{{- range $path, $volume := $volumes -}}
{{- if and $volume.enabled (not $volume.storageClassName) }}{{ $keys = append $keys (printf "%s.persistence.storageClassName" $path) }}{{ end -}}
{{- end -}}
{{- join ", " $keys -}}
{{- end }}

{{/* EKS has no default StorageClass since 1.30. */}}
{{- define "flamelake.checkStorageClass" -}}
{{- $keys := include "flamelake.classlessVolumes" . -}}
{{- if and $keys .Release.IsInstall (contains "-eks-" .Capabilities.KubeVersion.Version) -}}
{{- $names := list -}}{{- $hasDefault := false -}}
{{- range (include "flamelake.listed" (dict "root" . "apiVersion" "storage.k8s.io/v1" "kind" "StorageClass") | fromJson).items -}}
{{- $names = append $names .metadata.name -}}
{{- range $key, $value := .metadata.annotations }}{{ if and (hasSuffix "/is-default-class" $key) (eq $value "true") }}{{ $hasDefault = true }}{{ end }}{{ end -}}
{{- end -}}
{{- if and $names (not $hasDefault) -}}
{{- fail (printf "this cluster has no default StorageClass, so volumes would stay Pending: set %s (the cluster has %s)" $keys (join ", " $names)) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Fails if no node can run an agent. Called with {root, agent, usesEbpf, isPrivileged}. */}}
{{- define "flamelake.checkNodes" -}}
{{- $problems := list -}}{{- $hasGoodNode := false -}}
{{- range (include "flamelake.listed" (dict "root" .root "apiVersion" "v1" "kind" "Node") | fromJson).items -}}
{{- if eq (dig "metadata" "labels" "eks.amazonaws.com/compute-type" "" .) "fargate" -}}
{{- $problems = append $problems "Fargate runs no DaemonSets: use an SDK in your programs (docs/agents.md)" -}}
{{- else if and $.isPrivileged (hasPrefix "gk3-" .metadata.name) -}}
{{- $problems = append $problems "GKE Autopilot runs no privileged pods, which eBPF requires: use alloy.enabled without alloy.ebpf, or an SDK (docs/agents.md)" -}}
{{- else if and $.usesEbpf (eq $.agent "alloy") (regexMatch "^(kind://|k3s://k3d-)" (dig "spec" "providerID" "" .)) -}}
{{- $problems = append $problems "alloy.ebpf cannot find the processes of a node that is itself a container, as in kind: use profiler.enabled" -}}
{{- else -}}
{{- $hasGoodNode = true -}}
{{- end -}}
{{- end -}}
{{- if and $problems (not $hasGoodNode) }}{{ fail (printf "no node of this cluster can run the agent `%s`. %s" .agent (first $problems)) }}{{ end -}}
{{- end }}
