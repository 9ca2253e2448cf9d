# The name by which the nodes find each other, and by which workers reach each one.
apiVersion: v1
kind: Service
metadata: {name: mesh}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # a node is ready only after it has found the others
  selector: {app: coflux-node}
---
# The name for applications: https://api.coflux:7777.
apiVersion: v1
kind: Service
metadata: {name: api}
spec:
  selector: {app: coflux-node}
  ports: [{name: https, port: 7777}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: node}
spec:
  maxUnavailable: 1 # two of three are a quorum
  selector: {matchLabels: {app: coflux-node}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: node}
spec:
  serviceName: mesh
  replicas: 3
  podManagementPolicy: Parallel # one node cannot become ready alone
  minReadySeconds: 5
  selector: {matchLabels: {app: coflux-node}}
  template:
    metadata: {labels: {app: coflux-node}}
    spec:
      terminationGracePeriodSeconds: 150 # longer than --drain-timeout
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch # otherwise each start makes private files readable
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app: coflux-node}}
      containers:
        - name: node
          image: coflux-node
          args:
            - --bind=0.0.0.0
            - --advertise=$(POD).mesh.$(NAMESPACE).svc.cluster.local # use your cluster's domain
            - --join=mesh:7946
            - --bootstrap-expect=3
            - --drain-timeout=2m
            - --fit-allocation
            - --memory-reserve=384M # Kubernetes kills the whole container at its memory limit
            - --print-tokens=false
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: COFLUX_MESH_SECRET, valueFrom: {secretKeyRef: {name: mesh, key: COFLUX_MESH_SECRET}}}
          ports: [{name: https, containerPort: 7777}]
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {cpu: "2", memory: 2Gi}
          lifecycle: # Services take a moment to stop sending clients here
            preStop: {sleep: {seconds: 5}}
          startupProbe: # a large state takes time to load
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe: # not /readyz: a restart cannot restore a quorum
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 3
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes: [{name: tmp, emptyDir: {}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
