apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  labels: {{ include "ferrymq.labels" . }}
  annotations: {ferrymq.dev/replicas: {{ quote .Values.replicas }}}
data:
{{- $pods := until (int .Values.nodes) }}
{{- range $pods }}
  {{- $n := add1 . }}
  {{ $.Release.Name }}-{{ . }}.toml: |
    [node]
    name = "node{{ $n }}"
    id = {{ $n }}
    data_dir = "/var/lib/ferrymq/data"
    qmgrs = ["QM{{ $n }}"]

    [listen]
    mq = "0.0.0.0:1414"
    peer = "0.0.0.0:9414"
    metrics = "0.0.0.0:9157"
    https = "0.0.0.0:9443"

    [tls]
    cert = "/etc/ferrymq/tls/node{{ $n }}.crt"
    key = "/etc/ferrymq/tls/node{{ $n }}.key"
    ca = "/etc/ferrymq/tls/ca.crt"

    [auth]
    admin_peers = {{ toJson $.Values.tls.adminPeers }}

    [metrics]
    peers = {{ toJson $.Values.tls.metricsPeers }}

    [autoconfig]
    first_start = ["/etc/ferrymq/mqsc/QM{{ $n }}.mqsc"]
    {{- if gt (int $.Values.replicas) 1 }}
    {{- $names := list }}
    {{- range until (int $.Values.replicas) }}
      {{- $names = append $names (printf "node%d" (add1 (mod (add $n . -1) (len $pods)))) }}
    {{- end }}

    [replication]
    nodes = {{ toJson $names }}
    {{- end }}

    [cluster]
    name = "{{ $.Release.Name }}"
    {{- range $pods }}

    [[cluster.peers]]
    id = {{ add1 . }}
    name = "node{{ add1 . }}"
    peer = "{{ $.Release.Name }}-{{ . }}.{{ $.Release.Name }}.{{ $.Release.Namespace }}.svc:9414"
    ssl_peer = {{ $.Values.tls.nodePeer | replace "%d" (toString (add1 .)) | toJson }}
    {{- end }}
    {{- $.Values.extraConfig | nindent 4 }}
{{- end }}
