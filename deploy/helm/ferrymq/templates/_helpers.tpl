{{- define "ferrymq.labels" -}}
{app.kubernetes.io/name: ferrymq, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}
