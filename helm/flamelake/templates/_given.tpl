{{/* What users give, read in one spelling. All parts change or fill a dict in place, and write nothing. */}}

{{/* Values of a Pyroscope installation are taken over into ours where they mean the same; the schema refuses the others by name. Every
template calls this first, and only the first call finds something to do. */}}
{{- define "flamelake.adopt" -}}
{{- $values := .Values -}}
{{- /* With --reuse-values, Helm uses the defaults of the installed release in place of ours, and they lack every value that was added later. */ -}}
{{- $defaults := .Files.Get "files/defaults.yaml" -}}
{{- if not (contains (printf "\ndefaultsOf: %v\n" $values.defaultsOf) $defaults) -}}
{{- $defaults = fromYaml $defaults -}}
{{- include "flamelake.addDefaults" (dict "from" $defaults "into" $values) -}}
{{- $_ := set $values "defaultsOf" $defaults.defaultsOf -}}
{{- end -}}
{{- with $values.pyroscope }}{{ $_ := mergeOverwrite $values.flamelake (deepCopy .) }}{{ end -}}
{{- $_ := unset $values "pyroscope" -}}
{{- $ours := $values.flamelake -}}
{{- with $ours.serviceAccount }}{{ $_ := mergeOverwrite $values.serviceAccount . }}{{ end -}}
{{- with $ours.imagePullSecrets }}{{ $_ := set $values.global "imagePullSecrets" . }}{{ end -}}
{{- range list "nameOverride" "fullnameOverride" }}{{ $name := . }}{{ with get $ours $name }}{{ $_ := set $values $name . }}{{ end }}{{ end -}}
{{- range list "serviceAccount" "imagePullSecrets" "nameOverride" "fullnameOverride" }}{{ $_ := unset $ours . }}{{ end -}}
{{- include "flamelake.settleSwitches" . -}}
{{- end }}

{{/* Adds the keys of `from` that `into` lacks. Objects of Kubernetes stay as they are, because users remove entries from them on purpose. */}}
{{- define "flamelake.addDefaults" -}}
{{- $into := .into -}}
{{- range $key, $value := .from -}}
{{- $own := get $into $key -}}
{{- if not (hasKey $into $key) -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $into $key $value }}{{ end -}}
{{- else if and (kindIs "map" $value) (kindIs "map" $own) (not (regexMatch "(?i)(resources|context|annotations|labels)$" $key)) -}}
{{- include "flamelake.addDefaults" (dict "from" $value "into" $own) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* flamelake.structuredConfig, laid into the dict `into`. The server takes `-` and `_` alike but refuses a key that is there in both spellings, so
keys of the sections that the chart writes or reads get dashes. Others stay as they are: below them may be names that users chose. */}}
{{- define "flamelake.given" -}}
{{- $into := .into -}}
{{- range $key, $value := .root.Values.flamelake.structuredConfig -}}
{{- $name := $key | lower | replace "_" "-" -}}
{{- if eq $name "multitenancy-enabled" -}}
{{- $_ := set $into "auth" (merge (dict $name $value) (default dict $into.auth)) -}}
{{- else if has $name (list "server" "auth" "log" "runtime-config" "storage" "ring" "rpc" "tracing" "recording-rules" "findings" "self-profiling" "symbolizer" "vcs") -}}
{{- if not (hasKey $into $name) }}{{ $_ := set $into $name dict }}{{ end -}}
{{- include "flamelake.dashed" (dict "from" (default dict $value) "into" (get $into $name) "path" $name) -}}
{{- else -}}
{{- $_ := set $into $key $value -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "flamelake.dashed" -}}
{{- $into := .into -}}{{- $path := .path -}}
{{- range $key, $value := .from -}}
{{- $name := $key | lower | replace "_" "-" -}}
{{- if kindIs "map" $value -}}
{{- if not (hasKey $into $name) }}{{ $_ := set $into $name dict }}{{ end -}}
{{- include "flamelake.dashed" (dict "from" $value "into" (get $into $name) "path" (printf "%s.%s" $path $name)) -}}
{{- else if hasKey $into $name -}}
{{- fail (printf "flamelake.structuredConfig.%s.%s is given twice, with - and with _: keep one" $path $name) -}}
{{- else -}}
{{- $_ := set $into $name $value -}}
{{- end -}}
{{- end -}}
{{- end }}
