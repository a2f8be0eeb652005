{{/* Names, labels and the merged values of each workload; every other template reads these. */}}

{{- define "flamelake.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{/* At most 26, so that NAME-ingester-zone-ZONE-headless fits into the 63 of a service and the 52 of a StatefulSet. */}}
{{- define "flamelake.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 26 | trimSuffix "-" -}}
{{- else -}}
{{- $name := include "flamelake.name" . -}}
{{- if contains $name .Release.Name -}}{{ .Release.Name | trunc 26 | trimSuffix "-" }}{{- else -}}{{ printf "%s-%s" .Release.Name $name | trunc 26 | trimSuffix "-" }}{{- end -}}
{{- end -}}
{{- end }}

{{- define "flamelake.selector" -}}
app.kubernetes.io/name: {{ include "flamelake.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* The pod that tests the network policy. With another name, the policy does not take it for one of the release's pods. */}}
{{- define "flamelake.outsiderSelector" -}}
app.kubernetes.io/name: {{ include "flamelake.name" . }}-outsider
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: test
{{- end }}

{{- define "flamelake.labels" -}}
{{ include "flamelake.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name (.Chart.Version | replace "+" "_") }}
{{- end }}

{{/* Called with {root, image}. A repository that begins with a host is a whole name. */}}
{{- define "flamelake.imageOf" -}}
{{- $image := .image -}}
{{- $isWhole := regexMatch "^([^/]*[.:][^/]*|localhost)/" $image.repository -}}
{{- $published := (.root.Files.Get "files/addresses.json" | fromJson).imageRegistry -}}
{{- $registry := coalesce $image.registry .root.Values.global.imageRegistry (ternary "" (default "ghcr.io" $published) $isWhole) -}}
{{- if $registry }}{{ $registry }}/{{ end }}{{ $image.repository }}
{{- if $image.digest }}@{{ $image.digest }}{{ else }}:{{ default .root.Chart.AppVersion $image.tag }}{{ end -}}
{{- end }}

{{/* Called with {root, image}. Without a published image, the default name is one that a stranger could register, so it is never
pulled. The name stays, because users have loaded their own builds onto their nodes under it. */}}
{{- define "flamelake.pullPolicyOf" -}}
{{- $published := (.root.Files.Get "files/addresses.json" | fromJson).imageRegistry -}}
{{- $isUnowned := and (ne $published "ghcr.io") (hasPrefix "ghcr.io/flamelake/" (include "flamelake.imageOf" .)) -}}
{{- ternary "Never" .image.pullPolicy $isUnowned -}}
{{- end }}

{{- define "flamelake.pullPolicy" -}}
{{- include "flamelake.pullPolicyOf" (dict "root" . "image" .Values.flamelake.image) -}}
{{- end }}

{{- define "flamelake.image" -}}
{{- include "flamelake.imageOf" (dict "root" . "image" .Values.flamelake.image) -}}
{{- end }}

{{/* The image of etcd or another third party. Called with {root, image}. global.imageRegistry replaces the public registries that the
defaults come from. An image that names any other registry was chosen by the user, and stays as it is.

The defaults are maps, because Dependabot updates a `repository` with a `tag`. Users may also give a string. */}}
{{- define "flamelake.otherImage" -}}
{{- $name := .image -}}
{{- if kindIs "map" .image -}}
{{- $name = list .image.registry .image.repository | compact | join "/" -}}
{{- $name = ternary (printf "%s:%s" $name .image.tag) (printf "%s@%s" $name .image.digest) (empty .image.digest) -}}
{{- end -}}
{{- $registry := .root.Values.global.imageRegistry -}}
{{- $path := regexReplaceAll "^(docker\\.io|quay\\.io|registry\\.k8s\\.io)/" $name "" -}}
{{- if and $registry (not (hasPrefix (printf "%s/" $registry) $name)) (not (regexMatch "^([^/]*[.:][^/]*|localhost)/" $path)) -}}
{{ $registry }}/{{ $path }}
{{- else -}}
{{ $name }}
{{- end -}}
{{- end }}

{{/* Pull secrets, node selector and tolerations of a pod that is not a server. Called with {root, own}. The values of `flamelake` apply
unless `own` has its own. */}}
{{- define "flamelake.placement" -}}
{{- $own := default dict .own -}}{{- $common := .root.Values.flamelake -}}
{{- $fields := dict "imagePullSecrets" .root.Values.global.imagePullSecrets
  "nodeSelector" (default $common.nodeSelector $own.nodeSelector) "tolerations" (default $common.tolerations $own.tolerations) -}}
{{- $lines := list -}}
{{- range $key, $value := $fields }}{{ if $value }}{{ $lines = append $lines (toYaml (dict $key $value)) }}{{ end }}{{ end -}}
{{- join "\n" $lines -}}
{{- end }}

{{- define "flamelake.serviceAccountName" -}}
{{- if .Values.serviceAccount.create }}{{ default (include "flamelake.fullname" .) .Values.serviceAccount.name }}{{ else }}{{ default "default" .Values.serviceAccount.name }}{{ end -}}
{{- end }}

{{/* The backend: the trial S3 server wins over all, structuredConfig over the chart's own value. */}}
{{- define "flamelake.backend" -}}
{{- $given := dict -}}{{- include "flamelake.given" (dict "root" . "into" $given) -}}
{{- if .Values.trial.s3.enabled }}s3{{ else }}{{ dig "storage" "backend" .Values.storage.backend $given }}{{ end -}}
{{- end }}

{{/* With commas: of the chart's own etcd, of the trial one, or of yours. */}}
{{- define "flamelake.etcdEndpoints" -}}
{{- $own := include "flamelake.ownEtcd" . -}}
{{- if $own -}}
{{- $count := ternary .Values.etcd.replicaCount .Values.trial.etcd.replicaCount .Values.etcd.enabled -}}
{{- $hosts := list -}}
{{- range $i := until (int $count) }}{{ $hosts = append $hosts (printf "%s-%d.%s:2379" $own $i $own) }}{{ end -}}
{{- join "," $hosts -}}
{{- else -}}
{{- $given := dict -}}{{- include "flamelake.given" (dict "root" . "into" $given) -}}
{{- $endpoints := dig "ring" "etcd" "endpoints" .Values.externalEtcd.endpoints $given -}}
{{- if kindIs "slice" $endpoints }}{{ join "," $endpoints }}{{ else }}{{ $endpoints }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Name of the StatefulSet and service of the etcd in this release; empty if there is none. The two never share a disk. */}}
{{- define "flamelake.ownEtcd" -}}
{{- if .Values.etcd.enabled }}{{ include "flamelake.fullname" . }}-ring-etcd{{ else if .Values.trial.etcd.enabled }}{{ include "flamelake.fullname" . }}-etcd{{ end -}}
{{- end }}

{{/* Not empty if the etcd in this release has mutual TLS. That of the trial gets a certificate from Helm when it is created, and one that runs in
plain text stays so, because its clients cannot all switch at once. `helm template`, as Argo CD runs it, does not see the cluster and so could not
keep a certificate. The answer is kept in the values, because each lookup is a request. */}}
{{- define "flamelake.ownEtcdHasTls" -}}
{{- $trial := .Values.trial.etcd -}}
{{- if and $trial.enabled (not (hasKey $trial "hasTls")) -}}
{{- $name := include "flamelake.ownEtcd" . -}}
{{- $isNew := and (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (not (lookup "apps/v1" "StatefulSet" .Release.Namespace $name)) -}}
{{- $_ := set $trial "hasTls" (not (empty (or $isNew (lookup "v1" "Secret" .Release.Namespace (print $name "-tls"))))) -}}
{{- end -}}
{{- if or .Values.etcd.enabled $trial.hasTls }}yes{{ end -}}
{{- end }}

{{/* The values that give a role an image tag of its own, with commas. */}}
{{- define "flamelake.roleTags" -}}
{{- $keys := list -}}
{{- if .Values.architecture.microservices.enabled -}}
{{- range $name, $own := .Values.flamelake.components -}}
{{- if and $own.enabled (dig "image" "tag" "" $own) }}{{ $keys = append $keys (printf "flamelake.components.%s.image.tag" $name) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- join "," $keys -}}
{{- end }}

{{/* The enabled workloads as YAML {name: values}, each laid over the common values of `flamelake`. */}}
{{- define "flamelake.workloads" -}}
{{- $common := omit .Values.flamelake "components" "structuredConfig" "tenantOverrides" "log" "multitenancyEnabled" -}}
{{- $workloads := dict -}}
{{- if .Values.architecture.microservices.enabled -}}
{{- range $name, $own := .Values.flamelake.components -}}
{{- if $own.enabled -}}
{{- $merged := mergeOverwrite (deepCopy $common) (deepCopy (omit $own "enabled")) -}}
{{- $_ := set $merged "target" (default $name $own.target) -}}
{{- /* An empty tag removes a role's own tag, which `--set` cannot do otherwise. */ -}}
{{- if and (hasKey (default dict $own.image) "tag") (not $own.image.tag) }}{{ $_ := set $merged.image "tag" $common.image.tag }}{{ end -}}
{{- /* A tag of its own counts, though all others have a digest. */ -}}
{{- if and (dig "image" "tag" "" $own) (not (dig "image" "digest" "" $own)) }}{{ $_ := set $merged.image "digest" "" }}{{ end -}}
{{- /* Heads grow up to what the limit allows: a node must have that much. */ -}}
{{- if and (has $name (list "ingester" "write")) (not (dig "resources" "requests" "memory" "" $own)) (dig "resources" "limits" "memory" "" $merged) -}}
{{- $_ := set $merged.resources "requests" (merge (dict "memory" $merged.resources.limits.memory) (default dict $merged.resources.requests)) -}}
{{- end -}}
{{- if and (eq $name "ingester") $.Values.architecture.zones -}}
{{- range $zone := $.Values.architecture.zones -}}
{{- $zoned := deepCopy $merged -}}
{{- $_ := set $zoned "zone" $zone -}}
{{- with $zone.replicaCount }}{{ $_ := set $zoned "replicaCount" . }}{{ end -}}
{{- $_ := set $workloads (printf "ingester-zone-%s" $zone.name) $zoned -}}
{{- end -}}
{{- else -}}
{{- $_ := set $workloads $name $merged -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- else -}}
{{- $all := deepCopy $common -}}
{{- $_ := set $all "target" "all" -}}
{{- $_ := set $all "kind" (ternary "StatefulSet" "Deployment" .Values.flamelake.persistence.enabled) -}}
{{- $_ := set $workloads "all" $all -}}
{{- end -}}
{{- if .Values.architecture.stopped -}}
{{- range $workloads }}{{ $_ := set (set . "replicaCount" 0) "autoscaling" (dict "enabled" false) }}{{ end -}}
{{- end -}}
{{- toYaml $workloads -}}
{{- end }}

{{/* A user's value as text. Helm reads every number as a float, which it would print as 5e+06. Called with {name, value}. */}}
{{- define "flamelake.text" -}}
{{- if not (kindIs "float64" .value) -}}
{{- .value -}}
{{- else if or (ge .value 9007199254740992.0) (le .value -9007199254740992.0) -}}
{{- fail (printf "%s is a number with more digits than Helm keeps: put it in quotes, or use --set-string" .name) -}}
{{- else -}}
{{- toJson .value -}}
{{- end -}}
{{- end }}

{{/* A map of keys and values as flags, in {flags: […]}. Called with {prefix, values}. */}}
{{- define "flamelake.flags" -}}
{{- $flags := list -}}
{{- range $key, $value := .values -}}
{{- $flags = append $flags (printf "--%s%s=%s" $.prefix $key (include "flamelake.text" (dict "name" $key "value" $value))) -}}
{{- end -}}
{{- dict "flags" $flags | toJson -}}
{{- end }}

{{/* Variables of a container, from a list as Kubernetes has it, or from a map of names and values. Kubernetes accepts only text as a value. */}}
{{- define "flamelake.env" -}}
{{- $variables := list -}}
{{- range $key, $given := . -}}
{{- $variable := dict "value" $given -}}
{{- if kindIs "map" $given }}{{ $variable = deepCopy $given }}{{ end -}}
{{- if kindIs "string" $key }}{{ $_ := set $variable "name" $key }}{{ end -}}
{{- if not (kindIs "invalid" $variable.value) }}{{ $_ := set $variable "value" (include "flamelake.text" $variable) }}{{ end -}}
{{- $variables = append $variables $variable -}}
{{- end -}}
{{- toYaml $variables -}}
{{- end }}

{{/* Name of a workload's objects: the bare name for `all`. */}}
{{- define "flamelake.workloadName" -}}
{{- include "flamelake.fullname" .root }}{{ if ne .name "all" }}-{{ .name }}{{ end -}}
{{- end }}

{{- define "flamelake.s3SecretName" -}}
{{- if .Values.trial.s3.enabled }}{{ include "flamelake.fullname" . }}-trial-s3{{ else }}{{ .Values.storage.s3.existingSecret.name }}{{ end -}}
{{- end }}

{{/* What would only be found out at three in the morning. */}}
{{- define "flamelake.check" -}}
{{- $backend := include "flamelake.backend" . -}}
{{- $etcd := include "flamelake.etcdEndpoints" . -}}
{{- $micro := .Values.architecture.microservices.enabled -}}
{{- $config := fromYaml (include "flamelake.config" .) -}}
{{- $etcds := 0 -}}
{{- range list .Values.etcd.enabled .Values.trial.etcd.enabled .Values.externalEtcd.endpoints }}{{ if . }}{{ $etcds = add1 $etcds }}{{ end }}{{ end -}}
{{- if gt (int $etcds) 1 }}{{ fail "choose one of externalEtcd.endpoints, etcd.enabled and trial.etcd.enabled" }}{{ end -}}
{{- if and $micro (not $etcd) }}{{ fail "microservices need an etcd: set etcd.enabled, or externalEtcd.endpoints to yours, or trial.etcd.enabled to try it" }}{{ end -}}
{{- if and $micro (has $backend (list "filesystem" "in-memory")) }}{{ fail "microservices need a bucket: set storage.backend to s3, gcs or azure, or trial.s3.enabled to try it" }}{{ end -}}
{{- if and (not $micro) (gt (int .Values.flamelake.replicaCount) 1) (or (not $etcd) (has $backend (list "filesystem" "in-memory"))) }}{{ fail "several processes need an etcd (etcd.enabled or externalEtcd.endpoints) and a bucket (storage.backend)" }}{{ end -}}
{{- if and (not $micro) (eq $backend "filesystem") (not .Values.flamelake.persistence.enabled) }}{{ fail "storage.backend=filesystem needs flamelake.persistence.enabled: without it everything is lost with the pod" }}{{ end -}}
{{- if and (eq $backend "s3") (not (dig "storage" "s3" "bucket-name" "" $config)) }}{{ fail "set storage.s3.bucketName" }}{{ end -}}
{{- if and (eq $backend "gcs") (not (dig "storage" "gcs" "bucket-name" "" $config)) }}{{ fail "set storage.gcs.bucketName" }}{{ end -}}
{{- if and (eq $backend "azure") (not (and (dig "storage" "azure" "account-name" "" $config) (dig "storage" "azure" "container-name" "" $config))) }}{{ fail "set storage.azure.accountName and storage.azure.containerName" }}{{ end -}}
{{- if and .Values.architecture.zones (not $micro) }}{{ fail "architecture.zones need architecture.microservices.enabled" }}{{ end -}}
{{- if and .Values.etcd.enabled (eq (dig "log" "arbiter" "" $config) "etcd") }}{{ fail "log.arbiter: etcd decides which write counts, so its etcd must never be lost or restored while processes run: use one of yours (externalEtcd.endpoints), not etcd.enabled" }}{{ end -}}
{{- if and .Values.etcd.enabled (not .Values.etcd.tls.existingSecret) (not .Values.etcd.tls.certManager.enabled) }}{{ fail "etcd needs certificates: set etcd.tls.certManager.enabled, or etcd.tls.existingSecret to a secret of yours" }}{{ end -}}
{{- if and .Values.ingress.enabled (not .Values.ingress.hosts) }}{{ fail "ingress.enabled needs ingress.hosts, the names under which it answers" }}{{ end -}}
{{- if and .Values.route.enabled (not .Values.route.parentRefs) }}{{ fail "route.enabled needs route.parentRefs, the gateways that it belongs to" }}{{ end -}}
{{- range $port, $number := dict "http" 4040 "grpc" 9095 "admin" 4041 -}}
{{- if ne (int (index $config "server" (printf "%s-listen-port" $port))) $number }}{{ fail (printf "flamelake.structuredConfig.server.%s-listen-port: pods always listen on %d; services have the ports that you choose (flamelake.service.port)" $port $number) }}{{ end -}}
{{- end -}}
{{- $isMulti := eq (toString (index $config "auth" "multitenancy-enabled")) "true" -}}
{{- if and .Values.authProxy.enabled (not .Values.authProxy.existingSecret.name) }}{{ fail "authProxy needs authProxy.existingSecret.name, a secret with a password file" }}{{ end -}}
{{- if and .Values.authProxy.enabled (not $isMulti) }}{{ fail "authProxy sets the tenant: it needs flamelake.multitenancyEnabled" }}{{ end -}}
{{- if and .Values.authProxy.enabled .Values.tls.public.existingSecret }}{{ fail "authProxy speaks plain text to the pods: leave tls.public out" }}{{ end -}}
{{- if and .Values.tls.public.existingSecret (eq (ne .Values.tls.public.clientAuth "none") (eq .Values.tls.public.keys.clientCa "")) }}{{ fail "tls.public.clientAuth (request or require) and tls.public.keys.clientCa belong together" }}{{ end -}}
{{- if and .Values.tests.enabled .Values.tokens.existingSecret.name (not .Values.tests.token.existingSecret.name) }}{{ fail "helm test needs a token: set tests.token.existingSecret.name, or tests.enabled=false" }}{{ end -}}
{{- if and .Values.tests.enabled .Values.tls.public.existingSecret (eq .Values.tls.public.clientAuth "require") (not .Values.tests.clientCertificate.existingSecret.name) }}{{ fail "helm test needs a certificate: set tests.clientCertificate.existingSecret.name, or tests.enabled=false" }}{{ end -}}
{{- if and .Values.canary.enabled .Values.tokens.existingSecret.name (not .Values.canary.token.existingSecret.name) }}{{ fail "the canary needs a token that may push and query: set canary.token.existingSecret.name" }}{{ end -}}
{{- if and .Values.canary.enabled .Values.tls.public.existingSecret (eq .Values.tls.public.clientAuth "require") (not .Values.canary.clientCertificate.existingSecret.name) }}{{ fail "the canary needs a certificate: set canary.clientCertificate.existingSecret.name" }}{{ end -}}
{{- range $name, $w := fromYaml (include "flamelake.workloads" .) -}}
{{- include "flamelake.checkAutoscaling" (dict "root" $ "name" $name "w" $w "config" $config) -}}
{{- if and $w.persistence.enabled (ne $w.kind "StatefulSet") }}{{ fail (printf "%s has a disk (persistence.enabled), so its kind must be StatefulSet" $name) }}{{ end -}}
{{- end -}}
{{- include "flamelake.checkStorageClass" . -}}
{{- include "flamelake.refuseSecrets" (dict "root" . "place" "flamelake.structuredConfig" "path" "" "value" $config) -}}
{{- range $tenant, $limits := .Values.flamelake.tenantOverrides -}}
{{- include "flamelake.refuseSecrets" (dict "root" $ "place" (printf "flamelake.tenantOverrides.%s" $tenant) "path" "limits" "value" $limits) -}}
{{- end -}}
{{- range $_, $w := fromYaml (include "flamelake.workloads" .) -}}
{{- include "flamelake.refuseSecrets" (dict "root" $ "place" "extraArgs" "path" "" "value" $w.extraArgs) -}}
{{- end -}}
{{- include "flamelake.checkEffects" . -}}
{{- end }}

{{/* Fails for a secret key of the server with a plain value. A variable holds no secret, and neither does the address of an Alertmanager or a
Prometheus without user and parameters. The path of any other webhook is its password. Called with {root, place, path, value}. */}}
{{- define "flamelake.refuseSecrets" -}}
{{- if kindIs "map" .value -}}
{{- range $key, $value := .value -}}
{{- include "flamelake.refuseSecrets" (dict "root" $.root "place" $.place "path" (printf "%s.%s" $.path $key | trimPrefix "." | replace "_" "-") "value" $value) -}}
{{- end -}}
{{- else if kindIs "slice" .value -}}
{{- range .value }}{{ include "flamelake.refuseSecrets" (dict "root" $.root "place" $.place "path" $.path "value" .) }}{{ end -}}
{{- else if and .value .path (or (has .path (.root.Files.Lines "files/secret-keys.txt")) (regexMatch `findings.*receivers\.(url|token)$` .path)) -}}
{{- $urlPath := ternary `/[^@?,\s]*` `(/[^@?,\s]*)?/api/v2/alerts` (hasSuffix "prometheus-url" .path) -}}
{{- if not (regexMatch (printf `\$[{(]|^(https?://[^/@? ]+(%s)?/?[,\s]*)+$` $urlPath) (toString .value)) -}}
{{- fail (printf "%s: %s would be readable in the manifest: use existingSecret, %s-file with a mounted Secret, or a variable from one" .place .path .path) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* One entry of an Ingress. ingress-nginx refuses dots in paths of the type Prefix. Other controllers need /* for a prefix of the type
ImplementationSpecific, so an unnamed controller gets both forms. Called with {root, path, service, port}. */}}
{{- define "flamelake.ingressPath" -}}
{{- $own := .root.Values.ingress -}}
{{- $isLoose := and (contains "." .path) (or (not $own.className) (contains "nginx" $own.className)) -}}
{{- range $path := ternary (list .path (printf "%s*" .path)) (list .path) (and $isLoose (not $own.className) (hasSuffix "/" .path)) }}
- {path: {{ quote $path }}, pathType: {{ ternary "ImplementationSpecific" $own.pathType $isLoose }}, backend: {service: {name: {{ $.service }}, port: {name: {{ $.port }}}}}}
{{- end -}}
{{- end }}

{{/* The scheme that probes and scrapes speak: HTTPS where `tls` or flamelake.structuredConfig gives the port a certificate. Called with {root, port: http | admin}. */}}
{{- define "flamelake.scheme" -}}
{{- $own := get .root.Values.tls (ternary "public" "admin" (eq .port "http")) -}}
{{- $given := dict -}}{{- include "flamelake.given" (dict "root" .root "into" $given) -}}
{{- if or $own.existingSecret (dig "server" (printf "%s-tls-cert-path" .port) "" $given) }}HTTPS{{ else }}HTTP{{ end -}}
{{- end }}

{{/* Whether requests must name a tenant: a word, or nothing. */}}
{{- define "flamelake.isMulti" -}}
{{- $config := fromYaml (include "flamelake.config" .) -}}
{{- if eq (toString (index $config "auth" "multitenancy-enabled")) "true" }}yes{{ end -}}
{{- end }}

{{/* The port of a URL or host:port. Called with {url, default}. */}}
{{- define "flamelake.port" -}}
{{- $host := regexReplaceAll "^[a-z]+://" .url "" | splitList "/" | first -}}
{{- $port := regexFind ":[0-9]+$" $host | trimPrefix ":" -}}
{{- if $port }}{{ $port }}{{ else if hasPrefix "http://" .url }}80{{ else if hasPrefix "https://" .url }}443{{ else }}{{ .default }}{{ end -}}
{{- end }}

{{/* The rules of a network policy that every pod needs: for DNS, and for the control plane of a service mesh. Where the resolver runs differs
between clusters, so by default any address is allowed. A policy sees the port of the pod, which is 5353 for OpenShift's resolver. */}}
{{- define "flamelake.platformEgress" -}}
{{- $own := .Values.networkPolicy -}}
- ports:
    {{- range ternary (list 53 5353) (list 53) (.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
    - {port: {{ . }}, protocol: UDP}
    - {port: {{ . }}, protocol: TCP}
    {{- end }}
  {{- with $own.dns.to }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with $own.mesh.ports }}
- ports: {{- range . }}{{ printf "- {port: %v}" . | nindent 4 }}{{- end }}
  {{- with $own.mesh.to }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The rules of a network policy that reach a bucket; called with {backend, store, own, hasSecret}. The ports are those of `own`, or else that of the
store's endpoint. Without credentials, an identity is exchanged for a key at the provider, over 443. */}}
{{- define "flamelake.bucketEgress" -}}
{{- $identity := not (or .hasSecret (get .store "access-key-id") (get .store "account-key") (get .store "service-account")) -}}
{{- $ports := .own.ports -}}
{{- if not $ports -}}
{{- $plain := eq (toString (get .store "insecure")) "true" -}}
{{- $ports = list (include "flamelake.port" (dict "url" (default "" (get .store "endpoint")) "default" (ternary "80" "443" $plain)) | int) -}}
{{- if and $identity (not .own.to) }}{{ $ports = append $ports 443 | uniq }}{{ end -}}
{{- end -}}
- ports: {{- range $ports }}{{ printf "- {port: %v}" . | nindent 4 }}{{- end }}
  {{- with .own.to }}
  to: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- if and $identity (eq .backend "gcs") }}
# Where GKE gives the pods their identity; the second address is that of Dataplane V2.
- to: [{ipBlock: {cidr: 169.254.169.252/32}}]
  ports: [{port: 988}]
- to: [{ipBlock: {cidr: 169.254.169.254/32}}]
  ports: [{port: 80}]
{{- else if and $identity (eq .backend "s3") }}
# The agent of EKS Pod Identity.
- to: [{ipBlock: {cidr: 169.254.170.23/32}}, {ipBlock: {cidr: "fd00:ec2::23/128"}}]
  ports: [{port: 80}]
{{- end }}
{{- end }}
