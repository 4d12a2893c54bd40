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

{{/* The externalTrafficPolicy, if any. An installed release keeps its own, because its CHLAUTH records may depend on it. */}}
{{- define "ferrymq.trafficPolicy" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" .Release.Name) -}}
{{- if (.Values.external).trafficPolicy -}}
  {{- .Values.external.trafficPolicy -}}
{{- else if $installed -}}
  {{- dig "annotations" "ferrymq.dev/traffic-policy" "" $installed.metadata -}}
{{- else if and .Release.IsInstall (lookup "v1" "ConfigMap" .Release.Namespace "") -}}
  {{- /* `helm template` gets no list, not even an empty one. Its output may be applied to an existing installation. */ -}}
  Local
{{- end -}}
{{- end }}

{{/* A Kubernetes quantity in bytes. The API server rewrites quantities, such as 1.5Gi to 1536Mi. */}}
{{- define "ferrymq.bytes" -}}
{{- $units := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- mulf (trimSuffix $unit .) (get $units $unit | default 1) | ceil | int64 -}}
{{- end }}

{{/* Not empty if the pod exists, is ready, and is not being deleted. */}}
{{- define "ferrymq.isReady" -}}
{{- if not (dig "metadata" "deletionTimestamp" "" .) -}}
  {{- range dig "status" "conditions" list . -}}
    {{- if and (eq .type "Ready") (eq .status "True") }}true{{ end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "ferrymq.caFile" -}}
/etc/ferrymq/{{ if .Values.tls.caConfigMap }}ca{{ else }}tls{{ end }}/ca.crt
{{- end }}

{{/* The Secret that has ca.crt, unless tls.caConfigMap is set. Without tls.podSecrets, it has the nodes' certificates too. */}}
{{- define "ferrymq.tlsSecret" -}}
{{- .Values.tls.secret | default (first (.Values.tls.podSecrets | default list)) | default (printf "%s-tls" .Release.Name) | quote -}}
{{- end }}

{{- define "ferrymq.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $account.name | default (ternary .Release.Name "" ($account.create | default false)) -}}
{{- end }}

{{/* The settings that the nodes' pods and the maintenance pod share. */}}
{{- define "ferrymq.pod" -}}
automountServiceAccountToken: false
{{- with include "ferrymq.serviceAccount" . }}
serviceAccountName: {{ quote . }}
# Kubernetes would fill in this older field itself, and restore the account from it when the first is removed.
serviceAccount: {{ quote . }}
{{- end }}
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
env:
  - name: POD_NAME
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  {{- range .Values.extraEnv }}
  {{- if eq .name "POD_NAME" }}
    {{- fail "extraEnv must not set POD_NAME: the chart sets it to select the pod's configuration" }}
  {{- end }}
  - {{ toJson . }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/ferrymq}
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /etc/ferrymq/config, readOnly: true}
  - {name: mqsc, mountPath: /etc/ferrymq/mqsc, readOnly: true}
  - {name: tls, mountPath: /etc/ferrymq/tls, readOnly: true}
  - {name: join, mountPath: /etc/ferrymq/join, readOnly: true}
  {{- if .Values.tls.caConfigMap }}
  - {name: trusted-cas, mountPath: /etc/ferrymq/ca, readOnly: true}
  {{- end }}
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
      {{- if not .Values.tls.caConfigMap }}
      - secret:
          name: {{ include "ferrymq.tlsSecret" . }}
          items:
            - {key: ca.crt, path: ca.crt}
      {{- end }}
  {{- else }}
  secret:
    secretName: {{ include "ferrymq.tlsSecret" . }}
    defaultMode: 0440
  {{- end }}
{{- with .Values.tls.caConfigMap }}
- name: trusted-cas
  configMap:
    name: {{ quote . }}
    items:
      - {key: ca.crt, path: ca.crt}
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
