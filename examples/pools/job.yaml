# The pool sets the name, the time limit, the restart policy, and the first container's command.
apiVersion: batch/v1
kind: Job
metadata: {name: worker, namespace: coflux}
spec:
  template:
    metadata:
      annotations: # autoscalers would evict a busy worker; an idle one exits by itself
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: registry.example.com/coflux-node:0.8.0
          env: [{name: HOME, value: /tmp}]
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {cpu: "2", memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      volumes: [{name: tmp, emptyDir: {}}]
