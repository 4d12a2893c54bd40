{{- $nodes := int .Values.nodes }}
{{- $initial := include "ferrymq.initialNodes" . | int }}
{{- $removed := .Values.removedNodes | default list }}
{{- $join := .Values.join | default dict }}
{{- if gt $initial 7 }}
  {{- fail "a new cluster has at most 7 nodes: install it with 7, or set initialNodes" }}
{{- end }}
{{- if and (gt $nodes $initial) (not $join.enabled) }}
  {{- fail "set join.enabled=true to add nodes; it restarts the pods once" }}
{{- end }}
{{- range until $nodes }}
  {{- if has (printf "node%d" (add1 .)) $removed }}
    {{- fail (printf "removedNodes lists node%d: lower nodes to %d, or take it off the list to add it again" (add1 .) .) }}
  {{- end }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-config" .Release.Name) }}
  {{- range untilStep $nodes (dig "annotations" "ferrymq.dev/nodes" (len .data) .metadata | int) 1 }}
    {{- if not (has (printf "node%d" (add1 .)) $removed) }}
      {{- fail (printf "nodes=%d would stop node%d (--reuse-values keeps the number): drain it, let it leave the cluster, and list it in removedNodes; see \"Scale down\" in docs/operate/kubernetes.md" $nodes (add1 .)) }}
    {{- end }}
  {{- end }}
  {{- $installed := dig "annotations" "ferrymq.dev/replicas" "1" .metadata }}
  {{- if ne (int $installed) (int $.Values.replicas) }}
    {{- fail (printf "replicas must stay %s (--reuse-values keeps it): change an installed queue manager with ALTER QMGR REPLICAS" $installed) }}
  {{- end }}
{{- end }}
{{- if gt (int .Values.replicas) $initial }}
  {{- fail "replicas must not exceed nodes and initialNodes" }}
{{- end }}
{{- /* Kubernetes refuses this change too, but only after Helm has changed the other objects. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- $size := (first .spec.volumeClaimTemplates).spec.resources.requests.storage }}
  {{- if ne (include "ferrymq.bytes" $size) (include "ferrymq.bytes" $.Values.storage.size) }}
    {{- fail (printf "storage.size must stay %s while the StatefulSet %s exists: see \"Enlarge the volumes\" in docs/operate/kubernetes.md" $size $.Release.Name) }}
  {{- end }}
{{- end }}
{{- /* The controller replaces pods from the last to the first. It waits only for those that it has replaced, and ignores the disruption budget. */}}
{{- $strategy := .Values.updateStrategy | default "RollingUpdate" }}
{{- $rollout := include "ferrymq.podTemplate" . | print $strategy | sha256sum }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- if and (eq $strategy "RollingUpdate") (ne $rollout (dig "annotations" "ferrymq.dev/rollout" "" .metadata)) }}
    {{- $down := "" }}
    {{- range until (min $nodes .spec.replicas | int) }}
      {{- $name := printf "%s-%d" $.Release.Name . }}
      {{- if not (include "ferrymq.isReady" (lookup "v1" "Pod" $.Release.Namespace $name)) }}
        {{- $down = $name }}
      {{- else if $down }}
        {{- fail (printf "this upgrade would stop %s while %s is not ready, which can take away the majority: wait for %s, or set updateStrategy=OnDelete and replace the pods yourself; see \"Upgrade\" in docs/operate/kubernetes.md" $name $down $down) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $labels := include "ferrymq.labels" . | fromYaml }}
{{- range keys (.Values.podLabels | default dict) }}
  {{- if hasKey $labels . }}
    {{- fail (printf "podLabels must not set %s: the chart selects its pods by that label" .) }}
  {{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "ferrymq.labels" . }}
  annotations:
    ferrymq.dev/rollout: {{ quote $rollout }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.nodes }}
  # The first start needs a majority. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  {{- if eq $strategy "OnDelete" }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "ferrymq.labels" . }}
  template:
    {{- block "ferrymq.podTemplate" . }}
    {{- $initial := include "ferrymq.initialNodes" . | int }}
    {{- $join := .Values.join | default dict }}
    {{- $labels := include "ferrymq.labels" . | fromYaml }}
    metadata:
      labels: {{ merge (dict) $labels (.Values.podLabels | default dict) | toJson }}
      annotations:
        {{- /* Of the initial pods only, so that adding a pod restarts no other. */}}
        {{- $files := list }}
        {{- $urls := list }}
        {{- range until $initial }}
          {{- $files = append $files (include "ferrymq.configFile" (dict "pod" . "initial" $initial "Values" $.Values "Release" $.Release)) }}
          {{- $urls = append $urls (printf "%s-%d.%s.%s.svc:1414" $.Release.Name . $.Release.Name $.Release.Namespace) }}
        {{- end }}
        checksum/config: {{ join "\n" $files | sha256sum }}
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
      {{- if $join.enabled }}
      initContainers:
        - name: join
          {{- include "ferrymq.container" . | nindent 10 }}
            - {name: admin, mountPath: /etc/ferrymq/admin, readOnly: true}
          command: [ferrymq, cluster, join, --unattended, --config, "/etc/ferrymq/config/$(POD_NAME).toml"]
          args:
            - --token-file=/etc/ferrymq/join/$(POD_NAME)
            - --address=$(POD_NAME).{{ .Release.Name }}.{{ .Release.Namespace }}.svc:9414
            - --url=https://{{ join "," $urls }}
            - --ca={{ include "ferrymq.caFile" . }}
            - --cert=/etc/ferrymq/admin/tls.crt
            - --key=/etc/ferrymq/admin/tls.key
      {{- end }}
      containers:
        - name: ferrymq
          {{- include "ferrymq.container" . | nindent 10 }}
          command: [ferrymq, serve, --config, "/etc/ferrymq/config/$(POD_NAME).toml"]
          args: [--join-token-file, "/etc/ferrymq/join/$(POD_NAME)"]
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
        {{- if $join.enabled }}
        - name: admin
          secret:
            secretName: {{ $join.secret | default (printf "%s-admin" .Release.Name) | quote }}
            optional: true
            defaultMode: 0440
        {{- end }}
    {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "ferrymq.claim" . | nindent 8 }}
