// Package node assembles one node of the mesh from the packages below it. Every node has an agent,
// which runs Python, and a coordinator, which may lead. DESIGN.md shows the parts.
package node
