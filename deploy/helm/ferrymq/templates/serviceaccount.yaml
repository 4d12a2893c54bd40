{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "ferrymq.serviceAccount" . | quote }}
  labels: {{ include "ferrymq.labels" . }}
  annotations: {{ .Values.serviceAccount.annotations | default dict | toJson }}
automountServiceAccountToken: false
{{- else if (.Values.serviceAccount).annotations }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create=true: otherwise annotate your own account, and set serviceAccount.annotations=\"\"" }}
{{- end }}
