# Required: the image built from deploy/docker, with its tag.
image: ""
imagePullSecrets: []

# 1 to 7, fixed at installation. Pod RELEASE-0 is node1 and hosts QM1, and so on.
nodes: 3

# Copies of each queue manager: 1, 3 or 5, at most `nodes`, fixed at installation. Give `ferrymq init --replicas` the same value.
# With more than one, each pod needs its own Kubernetes node.
replicas: 1

tls:
  # A Secret with ca.crt, and nodeN.crt and nodeN.key for each node. Default: RELEASE-tls.
  secret: ""
  # SSLPEER patterns. In nodePeer, %d is the node's number.
  nodePeer: CN=QM%d,OU=Nodes,O=FerryMQ
  adminPeers: ["OU=Administrators,O=FerryMQ"]
  metricsPeers: ["OU=Monitoring,O=FerryMQ"]

mqsc:
  # A ConfigMap with QMn.mqsc for each queue manager, applied at its first start. Default: RELEASE-mqsc.
  configMap: ""

# TOML sections to add to every node's configuration, such as [storage] or [log].
extraConfig: ""

# Each pod's volume holds the messages of `replicas` queue managers.
storage:
  size: 20Gi
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

nodeSelector: {}
tolerations: []
