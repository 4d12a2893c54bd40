{{/*
Merges the TOML texts `generated` and `extra`: a table that both have appears once, and a key of `extra` replaces the generated one.
It works on lines, because older versions of Helm cannot parse TOML. Each generated key has one line.
*/}}
{{- define "ferrymq.mergeConfig" -}}
{{- $header := `^\s*\[\[?\s*["']?[A-Za-z_][^=,\[\]]*\]\]?\s*(#.*)?$` -}}
{{- $generated := splitList "\n" .generated -}}
{{- /* The lines of `extra` by generated table. "top" precedes the first table, and "end" has all other tables. */ -}}
{{- $extra := dict "top" list "end" list -}}
{{- $table := "top" -}}
{{- $isTop := true -}}
{{- range splitList "\n" (.extra | replace "\r" "" | trimPrefix "\ufeff") -}}
  {{- $isMerged := false -}}
  {{- $line := . -}}
  {{- if and $isTop (regexMatch `^\s*(["']\w+["']|\w+)(\s*\.\s*["']?\w+["']?)*\s*=` .) -}}
    {{- /* A dotted key, such as tls.crl, belongs in its generated table. */ -}}
    {{- $dotted := printf "[%s]" (regexFind `^\s*\w+\s*\.` . | trimAll " \t.") -}}
    {{- $table = ternary $dotted "top" (has $dotted $generated) -}}
    {{- $line = ternary (regexReplaceAll `^\s*\w+\s*\.` . "") . (ne $table "top") -}}
  {{- else if regexMatch $header . -}}
    {{- $isTop = false -}}
    {{- $table = regexReplaceAll `#.*|[\s"']` . "" -}}
    {{- $isMerged = and (has $table $generated) (not (hasPrefix "[[" $table)) -}}
    {{- $table = ternary $table "end" $isMerged -}}
  {{- end -}}
  {{- if and (not $isMerged) (trim .) -}}
    {{- $_ := set $extra $table (append (get $extra $table | default list) $line) -}}
  {{- end -}}
{{- end -}}
{{- $lines := $extra.top -}}
{{- $added := list -}}
{{- range $generated -}}
  {{- if hasPrefix "[" . -}}
    {{- $added = get $extra . | default list -}}
    {{- $lines = concat $lines (list .) $added -}}
  {{- else if not (regexMatch (printf `(?m)^\s*["']?%s["']?\s*=` (regexFind `^\w*` .)) (join "\n" $added)) -}}
    {{- $lines = append $lines . -}}
  {{- end -}}
{{- end -}}
{{- concat $lines $extra.end | join "\n" -}}
{{- end }}

{{/* The generated configuration of pod number `pod`. It does not depend on the pods that are added after `initial`. */}}
{{- define "ferrymq.config" -}}
{{- $n := add1 .pod -}}
{{- $pods := until .initial -}}
{{- $console := .Values.console | default dict -}}
{{- $external := .Values.external | default dict -}}
[node]
name = "node{{ $n }}"
{{- if lt .pod .initial }}
id = {{ $n }}
{{- end }}
data_dir = "/var/lib/ferrymq/data"
qmgrs = ["QM{{ $n }}"]

[listen]
mq = "0.0.0.0:1414"
{{- if (.Values.amqp).enabled }}
amqp = "0.0.0.0:5671"
{{- end }}
peer = "0.0.0.0:9414"
metrics = "0.0.0.0:9157"
https = "0.0.0.0:9443"
{{- with concat ($console.hosts | default list) (list ($console.ingress).host) (($console.gateway).podHosts | default list) | compact | uniq }}
https_hosts = {{ toJson . }}
{{- end }}
{{- if or $external.host $external.podHosts }}

[advertise]
{{- with $external.podHosts }}
address = "{{ index . $.pod }}:{{ $external.port | default 1414 }}"
{{- if ($.Values.amqp).enabled }}
amqp = "{{ index . $.pod }}:{{ $external.amqpPort | default 5671 }}"
{{- end }}
{{- end }}
{{- with $external.host }}
load_balancers = ["{{ . }}:{{ $external.port | default 1414 }}"]
{{- end }}
{{- end }}

[tls]
cert = "/etc/ferrymq/tls/node{{ $n }}.crt"
key = "/etc/ferrymq/tls/node{{ $n }}.key"
ca = "{{ include "ferrymq.caFile" . }}"
{{- with (.Values.tls.crl).files }}
{{- $paths := list }}
{{- range . }}
  {{- $paths = append $paths (printf "/etc/ferrymq/crl/%s" .) }}
{{- end }}
crl = {{ toJson $paths }}
{{- end }}

[auth]
admin_peers = {{ toJson .Values.tls.adminPeers }}

[metrics]
peers = {{ toJson .Values.tls.metricsPeers }}

[autoconfig]
{{- if .Values.uniform }}
first_start = ["/etc/ferrymq/mqsc/QM1.mqsc", "/etc/ferrymq/config/uniform.mqsc"]
{{- else }}
first_start = ["/etc/ferrymq/mqsc/QM{{ $n }}.mqsc"]
{{- end }}
{{- if gt (int .Values.replicas) 1 }}
{{- $names := list }}
{{- range until (int .Values.replicas) }}
  {{- /* An initial pod's replicas are on the next pods, and an added pod's on those before it. */}}
  {{- $names = append $names (printf "node%d" (ternary (add1 (mod (add $n . -1) $.initial)) (sub $n .) (lt $.pod $.initial))) }}
{{- end }}

[replication]
nodes = {{ toJson $names }}
{{- end }}

[cluster]
name = "{{ .Release.Name }}"
{{- range $pods }}

[[cluster.peers]]
id = {{ add1 . }}
name = "node{{ add1 . }}"
peer = "{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}.{{ $.Release.Namespace }}.svc:9414"
ssl_peer = {{ $.Values.tls.nodePeer | replace "%d" (toString (add1 .)) | toJson }}
{{- end }}
{{- end }}

{{/* The configuration file of pod number `pod`. */}}
{{- define "ferrymq.configFile" -}}
{{- include "ferrymq.mergeConfig" (dict "generated" (include "ferrymq.config" .) "extra" (.Values.extraConfig | default "")) -}}
{{- end }}
