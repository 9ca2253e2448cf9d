// Package modules lets a node serve Python modules: its own (--repo) and deployed ones.
//
// The node registers its modules' workflows in its session's workspace before it declares the
// targets, so that every served workflow can be submitted. If a module cannot be imported, its
// workflows stay as they were registered. The manifest in gossip lists a node's modules and why any
// of them failed. It is for display only: work is placed according to what sessions have declared.
//
// A deployment has a row for each version. The name of a version's code is a hash of its bundle,
// modules and environment, so a rollback to an older version reuses the existing code. The node
// that receives the client's request imports the code first. One request then makes the version
// current, provided that the version the client saw is still the latest.
//
// Every node keeps the current versions of its workspace imported. It watches the queue for
// executions of older ones, which it imports on demand (oldcode.go). A version whose runs are all
// suspended therefore costs only its row and its blobs.
//
// A worker uses the same loader, with the list of needed code from a node (remote.go). That
// list has only the code that the worker has work for (scheduler/deployments/wanted.go).
//
// A node may serve further workspaces. Each gets its own Modules while it is in demand (secondaries.go),
// in which all code is loaded like old code, and whose pool stops while none is loaded (secondary.go).
//
// Code is imported again when its environment variables or secrets change (env.go).
//
// A session declares its targets with the name of their code, and an execution's queue has that
// name too, so placement needs no rule for versions. A node without --repo does not start Python or
// open a session until something is deployed in its workspace.
package modules
