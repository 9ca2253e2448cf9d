package e2e

import (
	"fmt"
	"net/http"
	"strings"
)

// DelaySchema is the default of Mesh.DelaySchema. A package may set it before it calls Main.
var DelaySchema bool

// schemaEnv returns the environment variables that select when the nodes raise the schema number.
func (m *Mesh) schemaEnv() []string {
	if m.DelaySchema {
		return nil
	}
	return []string{"COFLUX_TEST_NEWEST_SCHEMA=1"}
}

// Schema returns the committed schema number, and the highest that the node supports.
func (n *Node) Schema() (committed, supported int) {
	n.Mesh.T.Helper()
	var header []string
	if n.Client.Token != "" {
		header = []string{"Authorization", "Bearer " + n.Client.Token}
	}
	res := n.DoRequest(http.MethodGet, "/metrics", "", header...)
	if res.Status != http.StatusOK {
		n.Mesh.T.Fatalf("cannot read the metrics of %s: %d %s", n.Name, res.Status, res.Body)
	}
	gauge := func(name string) (value int) {
		_, rest, _ := strings.Cut(res.Body, "\n"+name+" ")
		if _, err := fmt.Sscan(rest, &value); err != nil {
			n.Mesh.T.Fatalf("%s does not export %s: a mesh with older nodes needs DelaySchema", n.Name, name)
		}
		return value
	}
	return gauge("coflux_schema"), gauge("coflux_node_schema_supported")
}

// awaitNewestSchema waits until the node uses the newest schema number.
func (n *Node) awaitNewestSchema() {
	n.Mesh.T.Helper()
	Await(n.Mesh.T, WaitTimeout, func() string {
		if committed, supported := n.Schema(); committed != supported {
			return fmt.Sprintf("%s uses schema %d, want %d", n.Name, committed, supported)
		}
		return ""
	})
}
