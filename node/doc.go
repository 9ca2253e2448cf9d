// Package node assembles one node of the mesh from its subpackages. Every node has an agent, which
// runs Python, and a coordinator, which may become the leader. DESIGN.md describes the components.
package node
