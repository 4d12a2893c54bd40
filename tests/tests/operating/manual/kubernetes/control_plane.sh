# Starts etcd, an API server and the controllers on $host. kubectl and helm reach only this server.

kubectl() { ~/tools/kubectl --kubeconfig ~/kubeconfig "$@"; }
helm() { ~/tools/helm --kubeconfig ~/kubeconfig "$@"; }
jq() { ~/tools/jq "$@"; }
# api PATH [CURL OPTIONS]...: much quicker than kubectl.
api() { curl -sS --fail-with-body --cacert ~/control/ca.crt --cert ~/control/admin.crt --key ~/control/admin.key "https://$host:6443/$1" "${@:2}"; }

ferrymq cert ca CN=kubernetes --dir control
ferrymq cert server CN=api --san $host --dir control --out control/api
ferrymq cert client CN=admin,O=system:masters --dir control --out control/admin
install -m 600 /dev/stdin kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://$host:6443", certificate-authority: control/ca.crt}}]
users: [{name: test, user: {client-certificate: control/admin.crt, client-key: control/admin.key}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END
cat >control/admission.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: PodSecurity
    configuration:
      apiVersion: pod-security.admission.config.k8s.io/v1
      kind: PodSecurityConfiguration
      defaults: {enforce: restricted}
END

# Fewer garbage collections in the Go programs.
export GOGC=400
tools/etcd --data-dir control/etcd --unsafe-no-fsync --listen-client-urls http://$host:2379 --advertise-client-urls http://$host:2379 \
    --listen-peer-urls http://$host:2380 --initial-advertise-peer-urls http://$host:2380 --initial-cluster default=http://$host:2380 &>etcd.log &
tools/kube-apiserver --etcd-servers http://$host:2379 --bind-address $host --advertise-address $host --endpoint-reconciler-type none \
    --tls-cert-file control/api.crt --tls-private-key-file control/api.key --client-ca-file control/ca.crt --authorization-mode RBAC \
    --service-account-issuer https://$host --service-account-key-file control/api.crt --service-account-signing-key-file control/api.key \
    --service-cluster-ip-range 10.0.0.0/24 --admission-control-config-file control/admission.yaml \
    --watch-cache=false --enable-priority-and-fairness=false &>api.log &
eventually 'api readyz || ! kill -0 $!'
api readyz

# custom_type GROUP KIND PLURAL: a type without a schema.
custom_type() {
    api apis/apiextensions.k8s.io/v1/customresourcedefinitions -H Content-Type:application/yaml --data-binary @- >/dev/null <<END
metadata: {name: $3.$1, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: $1
  scope: Namespaced
  names: {kind: $2, plural: $3}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
END
}
custom_type gateway.networking.k8s.io HTTPRoute httproutes
custom_type gateway.networking.k8s.io BackendTLSPolicy backendtlspolicies
custom_type monitoring.coreos.com ServiceMonitor servicemonitors
api apis/storage.k8s.io/v1/storageclasses -H Content-Type:application/yaml --data-binary @- >/dev/null <<END
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: example.com/local
allowVolumeExpansion: true
END
tools/kube-controller-manager --kubeconfig kubeconfig --secure-port 0 --leader-elect=false --kube-api-qps 200 \
    --controllers statefulset,job,garbagecollector,serviceaccount,pvc-protection &>controllers.log &
