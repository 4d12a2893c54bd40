# The life of one installation, with running nodes.

namespace=ferrymq
net=127.$((192 | $$ >> 8 & 63)).$(($$ & 255))
sed -i "s/mq-\([0-9]\)\.mq\.ferrymq\.svc/$net.1\1/g" blocks/operate/kubernetes/*
{ python3 "$here/kubelet.py" $host $net || kill $$; } &>kubelet.log &

rolled_out() { kubectl -n ferrymq rollout status statefulset/mq; }
pod_ids() { objects pods | jq -c '[.items[].metadata.uid]'; }
# at N ARGUMENTS...: runs ferrymq against the pod mq-N.
at() { ferrymq "${@:2}" --url https://$net.1$1:1414 -m QM$(($1 + 1)); }
store() { kubectl -n ferrymq create "$@" --dry-run=client -o yaml | kubectl -n ferrymq apply --server-side --validate=false -f -; }

cat >values.yaml <<'END'
uniform: true
backup: {volume: {persistentVolumeClaim: {claimName: mq-backup}}}
podLabels: {team: payments}
serviceAccount: {create: true, annotations: {role: backup}}
extraEnv: [{name: FERRYMQ_NETWORK_THREADS, value: "2"}]
extraConfig: |
  [storage]
  max_message = "1MiB"
  segment = "2MiB"
  journal = "16MiB"
  [cluster]
  election_timeout = "10s"
  heartbeat = "300ms"
END
doc operate/kubernetes/install.1 'init cluster' 'init cluster --uniform --replicas 1' replicas=3, '' 'helm install' 'helm install -f values.yaml'
api api/v1/namespaces/ferrymq/persistentvolumeclaims -H Content-Type:application/yaml --data-binary @- >/dev/null <<'END'
metadata: {name: mq-backup}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 50Gi}}}
END
eventually "has pods '[.items[].spec.nodeName // empty] | length == 3'"
. cluster/admin.env
has pods/mq-0 '.metadata.labels.team == "payments" and .spec.serviceAccountName == "mq"'
has pods/mq-0 '[.spec | .initContainers[], .containers[] | .env[1].value] == ["2", "2"]'
has serviceaccounts/mq '.metadata.annotations.role == "backup"'
pods=$(pod_ids)

refused '"Enlarge the volumes" in docs/operate/kubernetes.md' upgrade --set storage.size=50Gi
doc operate/kubernetes/enlarge-the-volumes.1
rolled_out
doc operate/kubernetes/scale-up.1
printed 'Do not use `helm rollback`'
has persistentvolumeclaims '[.items[].spec.resources.requests.storage] | length == 5 and unique == ["50Gi"]'

# A rollback stops the added pod, which returns with its message.
at 3 put ORDERS@QM4 'from QM4' --persistent
refused 'would stop node4' upgrade --set nodes=3
helm rollback mq -n ferrymq
eventually '! objects pods/mq-3'
upgrade --set nodes=4
rolled_out
doc operate/kubernetes/scale-down.1
at 0 get ORDERS --wait 120s | grep 'from QM4'
[ "$(pod_ids)" = "$pods" ]

# While a pod is down, an upgrade stops no other. The kubelet reports only changes, so a state that is set here stays.
set_ready() {
    api api/v1/namespaces/ferrymq/pods/$1/status -X PATCH -H Content-Type:application/merge-patch+json >/dev/null \
        -d '{"status": {"conditions": [{"type": "Ready", "status": "'$2'", "lastTransitionTime": "2000-01-01T00:00:00Z"}]}}'
}
stateful_set() { api apis/apps/v1/namespaces/ferrymq/statefulsets/mq | jq -er "$1"; }
image=$(stateful_set '.spec.template.spec.containers[0].image')
set_ready mq-2 False
upgrade --set image=other --dry-run=server >/dev/null
set_ready mq-2 True
set_ready mq-1 False
refused 'would stop mq-2 while mq-1 is not ready' upgrade --set image=other
upgrade --set external.amqpPort=5672
upgrade --set image=other,updateStrategy=OnDelete | grep 'until you delete it'
eventually "stateful_set '.status.observedGeneration == .metadata.generation and .status.readyReplicas == 2'"
refused 'would stop mq-2 while mq-1 is not ready' upgrade --set updateStrategy=RollingUpdate
[ "$(pod_ids)" = "$pods" ]
doc operate/kubernetes/upgrade.1 OLD_IMAGE "$image"
rolled_out
[ "$(pod_ids | jq -c 'del(.[1])')" = "$(jq -c 'del(.[1])' <<<"$pods")" ]

at 2 mqsc -e 'DEFINE QLOCAL(KEPT) UNIFORM(NO)'
at 2 put KEPT restored --persistent
# One member's backup is no consistent cut of a uniform cluster.
doc operate/kubernetes/back-up-and-restore-a-pod.1 /backup ~/pods/mq-2/backup '-m QM3' '-m QM3 || [ $? = 3 ]'
doc operate/kubernetes/replace-a-lost-volume.1
at 2 mqsc -e 'DISPLAY QLOCAL(KEPT) CURDEPTH' | grep -F 'CURDEPTH(0)'
doc operate/kubernetes/back-up-and-restore-a-pod.2
at 2 get KEPT | grep restored

# issue N CA_DIRECTORY: writes the Secret of mq-N as cert-manager does, with only the issuer in ca.crt.
issue() {
    ferrymq cert server CN=QM$(($1 + 1)),OU=Nodes,O=FerryMQ --san $net.1$1 --dir $2 --out $2/pod$1
    store secret generic mq-$1-tls --from-file tls.crt=$2/pod$1.crt,tls.key=$2/pod$1.key,$2/ca.crt
}
for n in 0 1 2; do issue $n cluster/certs; done
store configmap mq-ca --from-file cluster/certs/ca.crt
sed -n '/^```yaml/,/^```$/{/^```/!p}' docs/reference/deployment.md >example.yaml
upgrade -f example.yaml --set external.host=mq.example.com,serviceMonitor.enabled=true
rolled_out
has services/mq-external '.spec.externalTrafficPolicy == "Local"'

# Requests as a Gateway and Prometheus would make them from the chart's objects.
spec() { api apis/$1/v1/namespaces/ferrymq/$2 | jq -er ".spec | $3"; }
route() { spec gateway.networking.k8s.io httproutes/mq-1-console "$1"; }
monitor() { spec monitoring.coreos.com servicemonitors/mq ".endpoints[0] | $1"; }
has services/"$(route '.rules[0].backendRefs[0].name')" '[.spec.selector[]] == ["mq-1"]'
spec gateway.networking.k8s.io backendtlspolicies/mq-1-console '.validation | .hostname == "mq-1.mq.ferrymq.svc" and .caCertificateRefs[0].name == "mq-ca"'
curl -fsS -o /dev/null --cacert cluster/certs/ca.crt -H "Host: $(route '.hostnames[0]')" "https://$net.11:$(route '.rules[0].backendRefs[0].port')/console/"
has services "[.items[].spec.ports[] | select(.name == \"$(monitor .port)\").port] == [9157]"
monitor '.tlsConfig | .ca.configMap.name == "mq-ca" and .keySecret.name == "mq-metrics"'
monitor '[.relabelings[].replacement] == ["${1}.mq.ferrymq.svc:9157", "ferrymq/ferrymq/mq"]'

# A new CA. The first pod is renewed and restarted first, so that it needs new connections to the others.
reloaded() { eventually "[ \$(grep -c FMQ9400I mq-$1.log) -ge $2 ]"; }
serves_new_certificate() { eventually "curl -f --cacert new/ca.crt https://$net.1$1:9443/console/"; }
ferrymq cert ca CN=New --dir new
ferrymq cert client CN=admin,OU=Administrators,O=FerryMQ --dir new --out new/admin
cat cluster/certs/ca.crt new/ca.crt >both.crt
store configmap mq-ca --from-file ca.crt=both.crt
for n in 0 1 2; do reloaded $n 1; done
export FERRYMQ_CA=~/both.crt
issue 0 new
serves_new_certificate 0
kubectl -n ferrymq delete pod mq-0
rolled_out
at 0 put KEPT@QM3 'both CAs' --persistent
at 2 get KEPT --wait 120s | grep 'both CAs'
for n in 1 2; do issue $n new; done
for n in 1 2; do serves_new_certificate $n; done
store configmap mq-ca --from-file new/ca.crt
for n in 0 1 2; do eventually "! at $n mqsc -e 'DISPLAY QMGR'"; done
export FERRYMQ_CERT=~/new/admin.crt FERRYMQ_KEY=~/new/admin.key
at 0 put KEPT@QM3 'new CA' --persistent
at 2 get KEPT --wait 120s | grep 'new CA'
if grep FMQ9047E mq-?.log; then exit 1; fi
