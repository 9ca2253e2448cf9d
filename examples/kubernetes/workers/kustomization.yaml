# Workers that run deployed code. See node/docs/workers.md.
namespace: coflux
resources: [workers.yaml]
images:
  - {name: coflux-node, newName: registry.example.com/coflux-node, newTag: 0.8.0}
secretGenerator:
  - {name: worker, envs: [.env]} # COFLUX_TOKEN, with the worker role
