// Package modules lets a node serve Python modules: its own (--repo), and those that were deployed.
//
// The node registers the workflows of its modules in the workspace of its session before it declares the targets, so that what is served can be submitted. If a
// module cannot be imported, its workflows stay as they were registered. The manifest in gossip says which modules a node has and why one failed. It is
// only shown: work is placed by what sessions have declared.
//
// A deployment is one row with its versions. The name of a version's code is a hash of its bundle, modules and environment, so going back to an older version
// needs nothing new. The node that a client asks imports the code first. Then one request makes the version current, if the one that the client has
// seen is still the latest.
//
// Every node compares the rows of its workspace with what it serves, when one of them is written and once a minute. It has to serve the current versions, and those
// that unfinished executions name. That is enough, because only such executions can lead to others with old code. "runs rerun --same-version" is
// the exception, and therefore writes the row.
//
// A session declares its targets with the name of their code, and the queue of an execution has that name, too. So placement needs no rule for versions. A
// node without --repo starts no Python and opens no session before something is deployed in its workspace.
package modules
