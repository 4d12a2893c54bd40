# Gives each pod a DNS name. Clients inside Kubernetes choose a queue manager with the CCDT.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "ferrymq.labels" . }}
spec:
  clusterIP: None
  # Nodes must find each other to become ready, and consumers must reach a full node to drain it.
  publishNotReadyAddresses: true
  selector: {{ include "ferrymq.labels" . }}
  ports:
    - {name: mq, port: 1414}
    {{- if (.Values.amqp).enabled }}
    - {name: amqp, port: 5671}
    {{- end }}
    - {name: peer, port: 9414}
    - {name: metrics, port: 9157}
    - {name: https, port: 9443}
