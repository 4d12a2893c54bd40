{{- $external := .Values.external | default dict }}
{{- /* The name of each Service, and its pod; all pods if that is empty. */}}
{{- $services := dict }}
{{- if $external.host }}
  {{- $_ := set $services (printf "%s-external" .Release.Name) "" }}
{{- end }}
{{- range $n, $host := $external.podHosts }}
  {{- $pod := printf "%s-%d" $.Release.Name $n }}
  {{- $_ := set $services (printf "%s-external" $pod) $pod }}
{{- end }}
{{- $type := $external.type | default "LoadBalancer" }}
{{- if and $external.trafficPolicy (ne $type "LoadBalancer") }}
  {{- fail "external.trafficPolicy needs external.type=LoadBalancer: change the type, or set external.trafficPolicy=\"\"" }}
{{- else if and $external.trafficPolicy (not $services) }}
  {{- fail "external.trafficPolicy needs external.host or external.podHosts: name a host, or set external.trafficPolicy=\"\"" }}
{{- end }}
{{- $policy := include "ferrymq.trafficPolicy" . }}
{{- range $name, $pod := $services }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "ferrymq.labels" $ }}
  annotations: {{ $external.annotations | default dict | toJson }}
spec:
  type: {{ $type }}
  {{- if and $policy (eq $type "LoadBalancer") }}
  externalTrafficPolicy: {{ $policy }}
  {{- end }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if $pod }}
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  {{- else }}
  # A client connects again until it reaches the pod of its queue manager.
  sessionAffinity: None
  publishNotReadyAddresses: {{ $external.includeUnready | default false }}
  selector: {{ include "ferrymq.labels" $ }}
  {{- end }}
  ports:
    - {name: mq, port: {{ $external.port | default 1414 }}, targetPort: mq}
    {{- if ($.Values.amqp).enabled }}
    - {name: amqp, port: {{ $external.amqpPort | default 5671 }}, targetPort: amqp}
    {{- end }}
{{- end }}
