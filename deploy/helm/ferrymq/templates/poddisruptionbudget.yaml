apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "ferrymq.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "ferrymq.labels" . }}
