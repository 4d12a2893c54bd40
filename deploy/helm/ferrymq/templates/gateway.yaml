{{- /* One route for each pod: a console session exists on one node, and the standard Gateway API has no sticky sessions. */}}
{{- $gateway := (.Values.console).gateway | default dict }}
{{- if ne (empty $gateway.podHosts) (empty $gateway.parentRefs) }}
  {{- fail "console.gateway needs both podHosts and parentRefs" }}
{{- end }}
{{- if and $gateway.podHosts (not .Values.tls.caConfigMap) }}
  {{- fail "console.gateway needs tls.caConfigMap: the Gateway verifies the pods with its ca.crt" }}
{{- end }}
{{- if gt (len ($gateway.podHosts | default list)) (int .Values.nodes) }}
  {{- fail (printf "console.gateway.podHosts must name at most one host for each of the %d nodes" (int .Values.nodes)) }}
{{- end }}
{{- range $n, $host := $gateway.podHosts }}
{{- $pod := printf "%s-%d" $.Release.Name $n }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-console
  labels: {{ include "ferrymq.labels" $ }}
spec:
  # Operators need the console of an unready pod too.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $pod }}}
  ports:
    - {name: https, port: 9443, appProtocol: https}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $pod }}-console
  labels: {{ include "ferrymq.labels" $ }}
spec:
  parentRefs: {{ toJson $gateway.parentRefs }}
  hostnames: [{{ quote $host }}]
  rules:
    - backendRefs:
        - {name: {{ $pod }}-console, port: 9443}
      # No time limit, for event streams and waiting gets.
      timeouts: {request: 0s}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: {{ $pod }}-console
  labels: {{ include "ferrymq.labels" $ }}
spec:
  targetRefs:
    - {group: "", kind: Service, name: {{ $pod }}-console}
  validation:
    hostname: {{ $pod }}.{{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
    caCertificateRefs:
      - {group: "", kind: ConfigMap, name: {{ quote $.Values.tls.caConfigMap }}}
{{- end }}
