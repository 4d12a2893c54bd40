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
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if gt (int .Values.replicas) 1 }}
      # Two replicas on one machine would be lost together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "ferrymq.labels" . }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "ferrymq.labels" . }}
      containers:
        - name: ferrymq
          image: {{ required "set image to the image built from deploy/docker" .Values.image | quote }}
          command: [ferrymq, serve, --config, "/etc/ferrymq/config/$(POD_NAME).toml"]
          args: [--join-token-file, "/etc/ferrymq/join/$(POD_NAME)"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: mq, containerPort: 1414}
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
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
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
      volumes:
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
          secret:
            secretName: {{ .Values.tls.secret | default (printf "%s-tls" .Release.Name) | quote }}
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
