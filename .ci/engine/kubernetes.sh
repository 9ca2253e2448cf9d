# shellcheck shell=bash
# Tests examples/kubernetes and a pool on a cluster of one machine. It has no kube-proxy, so only
# headless Services work.
export KUBECONFIG=$PWD/kubeconfig
on_failure() { kubectl get pods && kubectl get events | tail && kubectl logs -l 'app in (coflux-node)' --prefix --tail 15; }
daemon() { "$@" >"$1.log" 2>&1 & }

start_control_plane() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=engine -addext subjectAltName=IP:10.99.0.1 -keyout key.pem -out cert.pem 2>/dev/null
  cat >"$KUBECONFIG" <<END
clusters: [{name: test, cluster: {server: "https://10.99.0.1:6443", certificate-authority: $PWD/cert.pem}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: admin, namespace: coflux}}]
current-context: test
END
  daemon etcd --data-dir=/run/etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.99.0.1 --service-cluster-ip-range=10.96.0.0/24 \
    --tls-cert-file=cert.pem --tls-private-key-file=key.pem --token-auth-file=tokens.csv --authorization-mode=RBAC \
    --service-account-issuer=https://engine --service-account-key-file=cert.pem --service-account-signing-key-file=key.pem \
    --kubelet-preferred-address-types=InternalIP
  await kubectl get --raw /readyz
  daemon kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
  daemon kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
    --service-account-private-key-file=key.pem --root-ca-file=cert.pem --flex-volume-plugin-dir=/run/flex
}

start_kubelet() {
  mount --make-rshared /
  mkdir cni
  echo '{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "isGateway": true,
    "ipam": {"type": "host-local", "subnet": "10.98.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}' >cni/pods.conflist
  cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.99.0.1]
clusterDomain: cluster.local
evictionHard: {memory.available: 100Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
makeIPTablesUtilChains: false
volumePluginDir: /run/flex
END
  printf '.:53 {\n  kubernetes cluster.local {\n    kubeconfig %s test\n  }\n}\n' "$KUBECONFIG" >Corefile
  daemon coredns
  daemon containerd --config containerd.toml
  await ctr version
  for image in "$WORK"/images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
  daemon kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip=10.99.0.1
  await kubectl wait --for=condition=Ready node/engine
  for volume in volume{0..2}; do
    mkdir "/var/lib/$volume"
    kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $volume}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 10Gi}
  local: {path: /var/lib/$volume}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
END
  done
}

start_control_plane
start_kubelet

echo "the nodes"
cp -R "$SOURCE/examples/kubernetes" manifests
sed -i 's|newName: .*}|newName: localhost/coflux-node, newTag: test}|' manifests/{,workers/}kustomization.yaml
ctr -n k8s.io images tag localhost/coflux-node:{latest,test} >/dev/null
coflux-node init --env >manifests/.env
kubectl apply --warnings-as-errors -k manifests
kubectl rollout status --timeout 5m statefulset/node
export "$(grep ^COFLUX_TOKEN= manifests/.env)"
COFLUX_HOST=$(echo node-{0..2}.mesh.coflux.svc.cluster.local | tr ' ' ,) && export COFLUX_HOST
deploy_project

echo "the leader's pod is deleted, and all pods are replaced, under load"
(for ((n = 1; ; n++)); do
  [ ! -e stop ] || exit 0
  if run=$(submit sweep/quadruple $n); then echo "$run $n" >>submitted; else echo $n >>refused; fi
  sleep 0.5
done) 2>load.log &
load=$!
await test -s submitted
kubectl delete pod "$(leader_name)"
kubectl rollout status --timeout 5m statefulset/node
kubectl rollout restart statefulset/node
kubectl rollout status --timeout 10m statefulset/node
touch stop
wait $load
[ ! -e refused ] || fail "$(wc -l <refused) submissions were refused"
while read -r run n; do await prints "^$((4 * n))$" coflux runs result "$run"; done <submitted
echo "all $(wc -l <submitted) runs have their results"

echo "a task that runs out of memory"
run=$(submit sweep/hoard)
await prints 'less than --memory-reserve' coflux runs result "$run"
expect '^0 0 0$' kubectl get pods -o 'jsonpath={.items[*].status.containerStatuses[0].restartCount}'

echo "workers"
echo "COFLUX_TOKEN=$(coflux tokens create --role worker --name workers | grep -o 'cflx_[^ ]*' | head -n 1)" >manifests/workers/.env
sed -i -e 's/grace=2m/grace=20s/' -e 's/--idle-timeout=5m/--idle-timeout=30s, --provides=pool/' manifests/workers/workers.yaml
kubectl apply --warnings-as-errors -k manifests/workers
stop_worker() {
  kubectl patch job workers -p '{"spec": {"parallelism": 2}}' # Kubernetes deletes one pod, and does not replace it
}
kill_node() {
  local node
  node=$(kubectl logs "$(kubectl get pods -l job-name=workers | awk '/Running/ { print $1; exit }')" | grep -o 'node=https://node-.' | tail -n 1)
  pkill -KILL -f -- "^[^ ]*coflux-node .*--advertise=${node#*//}\." # the sandbox has only our own processes
}
check_map 'was stopped with its Kubernetes pod'
await prints '^2$' sh -c 'kubectl get pods -l job-name=workers | grep -c Completed'

live_jobs() {
  kubectl get jobs,pods -l coflux/pool -o name | sed 's/^job/Job/'
  kubectl get secrets -o name | grep coflux-cluster || true
  kubectl get pods -l coflux/pool --field-selector status.phase!=Succeeded,status.phase!=Failed -o name | sed 's/^/job /'
}
public_text() { kubectl get jobs,pods,events -o yaml; }
kill_leader() { pkill -KILL -f -- "^[^ ]*coflux-node .*--advertise=$(leader_name)\."; }
pause_engine() { # the nodes and workers still need the API server for DNS, so only the launcher loses it
  mv launcher.kubeconfig paused.kubeconfig
  "$@"
  mv paused.kubeconfig launcher.kubeconfig
}
kubectl rollout status --timeout 5m statefulset/node
use_pool kubernetes.toml
sed -i 's|image: .*|image: localhost/coflux-node:test|' pools/job.yaml
kubectl apply -f pools/rbac.yaml
sed "s|token: .*}}|token: $(kubectl create token launcher --duration 2h)}}|" "$KUBECONFIG" >launcher.kubeconfig
set_launcher_env "KUBECONFIG=$PWD/launcher.kubeconfig"
check_pool

echo "pools that do not work"
sed -i 's/cpu: 250m/cpu: "2"/' pools/job.yaml
check_explained 'Unschedulable: .*Insufficient cpu'
run=$(submit sweep/ranks 1 0)
await prints Unschedulable coflux why "$run"
pod=$(kubectl get pods -l coflux/pool -o 'jsonpath={.items[0].metadata.name}')
kill -STOP "${launcher:?}" # so that it does not see the pod end
kubectl create --raw "/api/v1/namespaces/coflux/pods/$pod/eviction" -f - >/dev/null <<END
{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "$pod"}}
END
await prints NotFound kubectl get pod "$pod"
kill -CONT "$launcher"
await prints 'interrupted .*its pod was preempted or evicted' coflux pools launches
coflux runs cancel "$run" >/dev/null
await is_at_zero
sed -i -e 's/cpu: "2", memory: 1Gi/cpu: 250m, memory: 1Gi/' -e 's/runAsNonRoot: true/runAsNonRoot: false/' pools/job.yaml
check_explained 'violates PodSecurity'
sed -i 's/runAsNonRoot: false/runAsNonRoot: true/' pools/job.yaml
echo 'python = "3.9"' >>pools/kubernetes.toml
check_explained 'exit status 2.*the pool declares Python 3.9'
