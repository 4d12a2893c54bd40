# Required: the image built from deploy/docker, with its tag.
image: ""
imagePullSecrets: []

# 1 to 7 at installation, and up to 100 later. Pod RELEASE-0 is node1 and hosts QM1, and so on. See docs/operate/kubernetes.md.
nodes: 3

# The nodes of the installation, which form the cluster; further ones join it. 0: as installed. Without access to the installed
# release, as in `helm template`, set it before you raise `nodes`.
initialNodes: 0

# The nodes that have left the cluster, such as [node4, node5]. `nodes` can be lowered only by these.
removedNodes: []

# RollingUpdate replaces one pod at a time, and refuses an upgrade that would stop a ready pod while another is down.
# OnDelete skips that check and replaces only the pods that you delete. See "Upgrade" in docs/operate/kubernetes.md.
updateStrategy: RollingUpdate

join:
  # Give the pods an init container, in which a new pod joins the cluster.
  enabled: true
  # A Secret with tls.crt and tls.key of an administrator. Only the init container mounts it, and only a new pod needs it.
  # Default: RELEASE-admin.
  secret: ""

# Copies of each queue manager: 1, 3 or 5, at most `nodes`, fixed at installation. Give `ferrymq init --replicas` the same value.
# With more than one, each pod needs its own Kubernetes node.
replicas: 1

# Make the queue managers one uniform cluster: true for the name UNIFORM, or another name. Give `ferrymq init --uniform` the same name.
# All pods then use QM1.mqsc. It applies to each queue manager at its first start; see docs/operate/uniform-clusters.md for existing ones.
uniform: false

tls:
  # A Secret with ca.crt, and nodeN.crt and nodeN.key for each node. Default: RELEASE-tls.
  secret: ""
  # Instead, one Secret with tls.crt and tls.key for each pod, as cert-manager writes them. Also set either `caConfigMap` or `secret`.
  # Otherwise ca.crt comes from the first of these, and its renewal by a new CA splits the cluster.
  podSecrets: []
  # A ConfigMap with the trusted CAs in ca.crt, such as the target of a trust-manager Bundle. The Secrets then need no ca.crt.
  caConfigMap: ""
  crl:
    # Revocation lists, as keys of the ConfigMap. The nodes reload them when it changes.
    files: []
    # Default: RELEASE-crl.
    configMap: ""
  # SSLPEER patterns. In nodePeer, %d is the node's number.
  nodePeer: CN=QM%d,OU=Nodes,O=FerryMQ
  adminPeers: ["OU=Administrators,O=FerryMQ"]
  metricsPeers: ["OU=Monitoring,O=FerryMQ"]

mqsc:
  # A ConfigMap with QMn.mqsc for each queue manager, applied at its first start. Default: RELEASE-mqsc.
  configMap: ""

# TOML tables for every node's configuration. They are merged with the generated tables, and their keys take precedence.
extraConfig: ""

amqp:
  # Serve JMS and other AMQP 1.0 applications on port 5671, over TLS. They also need a channel of CHLTYPE(AMQP), as `ferrymq init` defines.
  enabled: true

console:
  # Further host names of the console that are not in the nodes' certificates.
  hosts: []
  # Routes for the console and REST. They need Gateway API 1.4 with BackendTLSPolicy, and tls.caConfigMap.
  gateway:
    # The first name leads to the first pod, and so on, because a session exists on one node. Not every pod needs one.
    podHosts: []
    # The Gateway's HTTPS listener, such as [{name: public, namespace: gateways, sectionName: https}].
    parentRefs: []
  # Instead an Ingress, if `host` is set. It has the annotations of the retired ingress-nginx. Configure another controller for
  # HTTPS to the pods and sticky sessions.
  ingress:
    host: ""
    className: ""
    tlsSecret: ""
    annotations: {}

# Services for applications outside Kubernetes. The nodes' certificates must have these host names.
external:
  # The name of one load balancer for all pods, RELEASE-external.
  host: ""
  # Instead or in addition, the name of one load balancer for each pod, RELEASE-N-external.
  podHosts: []
  port: 1414
  amqpPort: 5671
  # ClusterIP is for a TCP proxy of your own, and takes no `trafficPolicy`.
  type: LoadBalancer
  # The load balancers' externalTrafficPolicy. Local keeps the clients' addresses; Cluster replaces them with those of Kubernetes nodes.
  # Default: Local at `helm install`, and unchanged at an upgrade. `helm template` cannot tell these apart, and sets none.
  trafficPolicy: ""
  annotations: {}
  sourceRanges: []
  # Also send the clients of `host` to unready pods, to drain one whose disk is full.
  includeUnready: false

# For the Prometheus Operator. `labels` and `secret` need `enabled`.
serviceMonitor:
  enabled: false
  # The labels by which your Prometheus selects it.
  labels: {}
  # A Secret with tls.crt and tls.key of a client that matches tls.metricsPeers. Default: RELEASE-metrics.
  secret: ""

backup:
  # A volume that all pods mount at /backup, such as {persistentVolumeClaim: {claimName: mq-backup}} with ReadWriteMany.
  volume: {}

# For `helm template` only: a Job that runs `ferrymq ARGS` on the volumes of a stopped pod. See docs/operate/kubernetes.md.
maintenance:
  pod: ""
  args: []
  # Also create the pod's volume claim.
  newVolume: false

# Each pod's volume holds the messages of `replicas` queue managers. To change the size, see "Enlarge the volumes" in docs/operate/kubernetes.md.
storage:
  size: 20Gi
  className: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}
# Without resources.limits.memory, make the memory request the limit. A node sizes its caches from its limit.
limitMemory: true

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# The pods never call the Kubernetes API, and mount no token for it.
serviceAccount:
  create: false
  # Default: RELEASE with `create`, and otherwise the namespace's default account.
  name: ""
  # Only with `create`.
  annotations: {}

nodeSelector: {}
tolerations: []
# With more than one replica, the chart adds a rule that keeps the pods on different Kubernetes nodes.
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}
# For every container, such as [{name: FERRYMQ_NETWORK_THREADS, value: "2"}].
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
