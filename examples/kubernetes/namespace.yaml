apiVersion: v1
kind: Namespace
metadata:
  name: coflux
  labels: {pod-security.kubernetes.io/enforce: restricted}
