# Upgrades from the released charts, and the checks of values. No pod runs in these namespaces.

install_release() {
    namespace=from-$1
    helm install mq "$REPOSITORY/tests/fixtures/release-$1/chart.tar.gz" -n $namespace --create-namespace "${@:2}"
}
pod_template() { api apis/apps/v1/namespaces/$namespace/statefulsets/mq | jq -c .spec.template; }
policies_are() { has services "[.items[].spec.externalTrafficPolicy // empty] | unique == $1"; }

# The API server stores this size as 1536Mi, which is no change.
install_release cc3105b --set image=old,storage.size=1.5Gi
upgrade --set image=new
has services/mq 'all(.spec.ports[]; .name != "amqp")'
upgrade --set amqp.enabled=true,external.host=mq.example.com,serviceMonitor.enabled=true,serviceAccount.create=true \
    --set serviceAccount.annotations.role=backup,serviceMonitor.labels.team=payments
has services/mq 'any(.spec.ports[]; .name == "amqp")'
policies_are '["Cluster"]'

# A value that --reuse-values keeps can be removed as its refusal says. Helm ignores null there.
refused 'serviceAccount.annotations=""' upgrade --set serviceAccount.create=false
refused 'serviceMonitor.labels=""' upgrade --set serviceMonitor.enabled=false
upgrade --set serviceAccount.annotations="",serviceMonitor.labels="",serviceMonitor.enabled=false

# Under `restricted`, a pod with an nfs volume cannot be created.
upgrade --set backup.volume.nfs.server=nfs.example.com,backup.volume.nfs.path=/mq,serviceAccount.create=false
pod_template | jq -e '.spec.serviceAccountName == null'
pod_template | jq '.metadata.name = "nfs" | .spec.volumes += [{name: "data", emptyDir: {}}]' |
    refused 'restricted volume type' api api/v1/namespaces/$namespace/pods -H Content-Type:application/json --data-binary @-
upgrade --set serviceAccount.create=true,serviceAccount.annotations.role=other
has serviceaccounts/mq '.metadata.annotations.role == "other"'

# The API server filled in `rollingUpdate` for the older charts, and OnDelete must remove it.
upgrade --set updateStrategy=OnDelete

# With or without --reuse-values, an upgrade restarts no pod and keeps the traffic policy.
values='image=old,external.host=mq.example.com,tls.podSecrets={a,b,c},console.ingress.host=console.example.com'
install_release 47023ef --set "$values"
before=$(pod_template)
upgrade | grep 'Set tls.caConfigMap'
[ "$(pod_template)" = "$before" ]
policies_are '["Cluster"]'
helm upgrade mq deploy/helm/ferrymq -n $namespace --set "$values"
[ "$(pod_template)" = "$before" ]
policies_are '["Cluster"]'
rendered=$(helm template mq deploy/helm/ferrymq --set "$values")
[[ $rendered != *externalTrafficPolicy* ]]
upgrade --set 'external.trafficPolicy=Local,external.podHosts={a,b,c}'
policies_are '["Local"]'
refused 'trafficPolicy needs external.type' upgrade --set external.type=ClusterIP
upgrade --set external.type=ClusterIP,external.trafficPolicy=""
policies_are '[]'

refused 'podLabels must not set' upgrade --set 'podLabels.app\.kubernetes\.io/name=other'
refused 'extraEnv must not set' upgrade --set 'extraEnv[0].name=POD_NAME'
refused 'needs both podHosts and parentRefs' upgrade --set 'console.gateway.podHosts={a}'
refused 'needs tls.caConfigMap' upgrade --set 'console.gateway.podHosts={a},console.gateway.parentRefs[0].name=public'
