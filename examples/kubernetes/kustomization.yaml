# Three nodes. See node/docs/machines.md.
namespace: coflux
resources: [namespace.yaml, nodes.yaml]
images:
  - {name: coflux-node, newName: registry.example.com/coflux-node, newTag: 0.8.0}
secretGenerator:
  - name: mesh
    envs: [.env] # from: coflux-node init --env
    options: {disableNameSuffixHash: true}
