{{- /* For `helm template`: runs one command, such as a restore, on the volumes of a stopped pod. */}}
{{- $maintenance := .Values.maintenance | default dict }}
{{- with $maintenance.pod }}
{{- $number := trimPrefix (printf "%s-" $.Release.Name) . }}
{{- if or (eq $number .) (not (has $number (until (int $.Values.nodes) | toStrings))) }}
  {{- fail (printf "maintenance.pod must be a pod of this release, such as %s-0" $.Release.Name) }}
{{- end }}
{{- if not $maintenance.args }}
  {{- fail "set maintenance.args to the arguments of ferrymq, such as {store,check,/var/lib/ferrymq/data}" }}
{{- end }}
{{- if $maintenance.newVolume }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ . }}
  labels: {{ include "ferrymq.labels" $ }}
spec:
  {{- include "ferrymq.claim" $ | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ . }}-maintenance
spec:
  backoffLimit: 0
  template:
    {{- with $.Values.podLabels }}
    metadata:
      labels: {{ toJson . }}
    {{- end }}
    spec:
      {{- include "ferrymq.pod" $ | nindent 6 }}
      {{- with ($.Values.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      restartPolicy: Never
      containers:
        - name: ferrymq
          {{- include "ferrymq.container" $ | nindent 10 }}
          args: {{ toStrings $maintenance.args | toJson }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ . }}}
        {{- include "ferrymq.volumes" $ | nindent 8 }}
{{- end }}
