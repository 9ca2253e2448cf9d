package members

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// KnownFile holds the gossip addresses of the members that were seen last. So a node finds the mesh again if the nodes of --join are away, or if it was
// started without --join. It is a hint, and may be old or missing.
const KnownFile = "gossip-peers.json"

// Known reads the addresses that an earlier start has written down.
func Known(dir string) (addresses []string) {
	text, err := os.ReadFile(filepath.Join(dir, KnownFile))
	if err != nil || json.Unmarshal(text, &addresses) != nil {
		return nil
	}
	return addresses
}

// Remember writes the addresses of the members down when they have changed. Members that left on purpose stay as long as gossip lists them.
func (t *Table) Remember() {
	if !t.Host.HasState() {
		return
	}
	var addresses []string
	for _, m := range t.Gossip.Members() {
		if !m.Self && m.GossipAddr != "" {
			addresses = append(addresses, m.GossipAddr)
		}
	}
	if len(addresses) == 0 {
		return
	}
	if t.known == nil {
		t.known = Known(t.Dir)
	}
	others := -1 // without this node
	for m := range t.Store.View().Members() {
		if !m.Removed {
			others++
		}
	}
	addresses = withMissing(addresses, t.known, others)
	if slices.Equal(addresses, t.known) {
		return
	}
	t.known = addresses
	text, _ := json.Marshal(addresses) // strings marshal
	file := filepath.Join(t.Dir, KnownFile)
	err := os.WriteFile(file+".new", text, 0o600)
	if err == nil {
		err = os.Rename(file+".new", file)
	}
	if err != nil {
		t.Log.Debug("the members' addresses were not written down", "error", err)
	}
}

// withMissing adds addresses that were known before, until there is one for each other member of the mesh. A node that starts while some members are
// away must not forget them, because only they may be there when it starts the next time.
func withMissing(seen, before []string, others int) []string {
	for _, address := range before {
		if len(seen) < others && !slices.Contains(seen, address) {
			seen = append(seen, address)
		}
	}
	slices.Sort(seen)
	return seen
}
