{{- $monitor := .Values.serviceMonitor | default dict }}
{{- if $monitor.enabled }}
{{- $secret := $monitor.secret | default (printf "%s-metrics" .Release.Name) | quote }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ mergeOverwrite (include "ferrymq.labels" . | fromYaml) ($monitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{ include "ferrymq.labels" . }}
  endpoints:
    - port: metrics
      scheme: https
      tlsConfig:
        ca:
          {{- if .Values.tls.caConfigMap }}
          configMap: {name: {{ quote .Values.tls.caConfigMap }}, key: ca.crt}
          {{- else }}
          secret: {name: {{ include "ferrymq.tlsSecret" . }}, key: ca.crt}
          {{- end }}
        cert:
          secret: {name: {{ $secret }}, key: tls.crt}
        keySecret: {name: {{ $secret }}, key: tls.key}
      relabelings:
        # A pod's certificate has its name, not its IP address.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: __address__
          replacement: ${1}.{{ .Release.Name }}.{{ .Release.Namespace }}.svc:9157
        # The alert rules need one job for each cluster, with "ferrymq" in its name.
        - action: replace
          targetLabel: job
          replacement: ferrymq/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- else if $monitor.labels }}
  {{- fail "serviceMonitor.labels needs serviceMonitor.enabled=true: enable it, or set serviceMonitor.labels=\"\"" }}
{{- else if $monitor.secret }}
  {{- fail "serviceMonitor.secret needs serviceMonitor.enabled=true: enable it, or set serviceMonitor.secret=\"\"" }}
{{- end }}
