{{- $ingress := (.Values.console).ingress | default dict }}
{{- if $ingress.host }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-console
  labels: {{ include "ferrymq.labels" . }}
spec:
  selector: {{ include "ferrymq.labels" . }}
  ports:
    - {name: https, port: 9443, appProtocol: https}
---
{{- /* The console speaks TLS, keeps a session on one node, streams events, and takes REST bodies of 16 MiB. */}}
{{- $annotations := dict
  "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS"
  "nginx.ingress.kubernetes.io/affinity" "cookie"
  "nginx.ingress.kubernetes.io/proxy-buffering" "off"
  "nginx.ingress.kubernetes.io/proxy-body-size" "16m" }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}-console
  labels: {{ include "ferrymq.labels" . }}
  annotations: {{ mergeOverwrite $annotations ($ingress.annotations | default dict) | toJson }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $ingress.host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ .Release.Name }}-console, port: {name: https}}
{{- end }}
