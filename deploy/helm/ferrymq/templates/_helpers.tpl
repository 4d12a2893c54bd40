{{/* `helm upgrade --reuse-values` supplies no defaults for values that are newer than the installed chart, so any may be missing. */}}

{{- define "ferrymq.labels" -}}
{app.kubernetes.io/name: ferrymq, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{/* The number of pods in cluster.peers. It never rises, so that a pod that is added joins, even under the name of an initial one. */}}
{{- define "ferrymq.initialNodes" -}}
{{- $count := .Values.nodes -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" .Release.Name) -}}
  {{- $count = min $count (dig "annotations" "ferrymq.dev/initial-nodes" (len .data) .metadata) -}}
{{- end -}}
{{- min $count (.Values.initialNodes | default $count) -}}
{{- end }}

{{/* The settings that the nodes' pods and the maintenance pod share. */}}
{{- define "ferrymq.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "ferrymq.container" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- $request := dig "requests" "memory" "" $resources -}}
{{- if and .Values.limitMemory $request -}}
  {{- $resources = merge $resources (dict "limits" (dict "memory" $request)) -}}
{{- end -}}
image: {{ required "set image to the image built from deploy/docker" .Values.image | quote }}
resources: {{ toJson $resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/ferrymq}
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /etc/ferrymq/config, readOnly: true}
  - {name: mqsc, mountPath: /etc/ferrymq/mqsc, readOnly: true}
  - {name: tls, mountPath: /etc/ferrymq/tls, readOnly: true}
  - {name: join, mountPath: /etc/ferrymq/join, readOnly: true}
  {{- if (.Values.tls.crl).files }}
  - {name: crl, mountPath: /etc/ferrymq/crl, readOnly: true}
  {{- end }}
  {{- if (.Values.backup).volume }}
  - {name: backup, mountPath: /backup}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* All volumes except `data`. */}}
{{- define "ferrymq.volumes" -}}
# Exists only while a lost volume is replaced.
- name: join
  secret: {secretName: {{ .Release.Name }}-join, optional: true, defaultMode: 0440}
- name: tmp
  emptyDir: {}
- name: config
  configMap:
    name: {{ .Release.Name }}-config
- name: mqsc
  configMap:
    name: {{ .Values.mqsc.configMap | default (printf "%s-mqsc" .Release.Name) | quote }}
- name: tls
  {{- if .Values.tls.podSecrets }}
  {{- if ne (len .Values.tls.podSecrets) (int .Values.nodes) }}
    {{- fail (printf "tls.podSecrets must name one Secret for each of the %d nodes" (int .Values.nodes)) }}
  {{- end }}
  projected:
    defaultMode: 0440
    sources:
      {{- range $pod, $secret := .Values.tls.podSecrets }}
      - secret:
          name: {{ quote $secret }}
          items:
            - {key: tls.crt, path: node{{ add1 $pod }}.crt}
            - {key: tls.key, path: node{{ add1 $pod }}.key}
      {{- end }}
      - secret:
          name: {{ .Values.tls.secret | default (first .Values.tls.podSecrets) | quote }}
          items:
            - {key: ca.crt, path: ca.crt}
  {{- else }}
  secret:
    secretName: {{ .Values.tls.secret | default (printf "%s-tls" .Release.Name) | quote }}
    defaultMode: 0440
  {{- end }}
{{- if (.Values.tls.crl).files }}
- name: crl
  configMap:
    name: {{ .Values.tls.crl.configMap | default (printf "%s-crl" .Release.Name) | quote }}
{{- end }}
{{- with (.Values.backup).volume }}
- {{ merge (dict "name" "backup") . | toJson }}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "ferrymq.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .Values.storage.size | quote }}
{{- end }}
