# Three workers that exit when the work is done. For permanent ones, use the same pod template in a
# Deployment, without the annotations, restartPolicy and --idle-timeout.
apiVersion: batch/v1
kind: Job
metadata: {name: workers}
spec:
  completions: 3
  parallelism: 3
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      annotations: # autoscalers would evict a busy worker; an idle one exits by itself
        cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
        karpenter.sh/do-not-disrupt: "true"
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 130 # longer than --checkpoint-grace
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: coflux-node
          command: [coflux, worker, --deployed, --name=$(POD), --memory-reserve=384M]
          args: [--checkpoint-grace=2m, --lease=10m, --connect-timeout=10m, --idle-timeout=5m]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HOME, value: /tmp}
            - {name: COFLUX_HOST, value: "node-0.mesh,node-1.mesh,node-2.mesh"}
            - {name: COFLUX_TOKEN, valueFrom: {secretKeyRef: {name: worker, key: COFLUX_TOKEN}}}
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {cpu: "2", memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      volumes: [{name: tmp, emptyDir: {}}]
