{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" .Release.Name) }}
  {{- if ne (len .data) (int $.Values.nodes) }}
    {{- fail (printf "nodes must stay %d (--reuse-values keeps it): the chart cannot change the members of an installed cluster" (len .data)) }}
  {{- end }}
  {{- $installed := dig "annotations" "ferrymq.dev/replicas" "1" .metadata }}
  {{- if ne (int $installed) (int $.Values.replicas) }}
    {{- fail (printf "replicas must stay %s (--reuse-values keeps it): change an installed queue manager with ALTER QMGR REPLICAS" $installed) }}
  {{- end }}
{{- end }}
{{- if gt (int .Values.replicas) (int .Values.nodes) }}
  {{- fail "replicas must not exceed nodes" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "ferrymq.labels" . }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.nodes }}
  # The first start needs a majority. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "ferrymq.labels" . }}
  template:
    metadata:
      labels: {{ include "ferrymq.labels" . }}
      annotations:
        checksum/config: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      {{- include "ferrymq.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 120
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if gt (int .Values.replicas) 1 }}
        {{- /* Two replicas on one machine would be lost together. */}}
        {{- $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
        {{- $labels := include "ferrymq.labels" . | fromYaml }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
        {{- $apart := $affinity.podAntiAffinity | default dict }}
        {{- $_ := set $affinity "podAntiAffinity" (set $apart $key (append (get $apart $key | default list) $term)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "ferrymq.labels" . }}
      containers:
        - name: ferrymq
          {{- include "ferrymq.container" . | nindent 10 }}
          command: [ferrymq, serve, --config, "/etc/ferrymq/config/$(POD_NAME).toml"]
          args: [--join-token-file, "/etc/ferrymq/join/$(POD_NAME)"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: mq, containerPort: 1414}
            {{- if (.Values.amqp).enabled }}
            - {name: amqp, containerPort: 5671}
            {{- end }}
            - {name: peer, containerPort: 9414}
            - {name: metrics, containerPort: 9157}
            - {name: https, containerPort: 9443}
          # Allows an hour for the recovery of deep queues.
          startupProbe:
            httpGet: {path: /startupz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # A rollout or an eviction must not stop the next pod before this one's replicas have caught up.
          readinessProbe:
            httpGet: {path: "/readyz?require=replicas", port: metrics}
            timeoutSeconds: 5
      volumes:
        {{- include "ferrymq.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "ferrymq.claim" . | nindent 8 }}
