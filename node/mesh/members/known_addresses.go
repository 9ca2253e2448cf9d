package members

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// KnownPeersFile holds the gossip addresses of the most recently seen members. It lets a node
// rejoin the mesh if the --join nodes are down, or if it was started without --join. It is only a
// hint, and may be stale or missing.
const KnownPeersFile = "gossip-peers.json"

// KnownAddresses returns the addresses saved by a previous run of the node.
func KnownAddresses(dir string) (addresses []string) {
	data, err := os.ReadFile(filepath.Join(dir, KnownPeersFile))
	if err != nil || json.Unmarshal(data, &addresses) != nil {
		return nil
	}
	return addresses
}

// SaveAddresses writes the members' addresses to KnownPeersFile if they have changed. Members that
// left deliberately are kept as long as gossip lists them.
func (t *Table) SaveAddresses() {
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
		t.known = KnownAddresses(t.Dir)
	}
	peerCount := -1 // excludes this node
	for m := range t.Store.View().Members() {
		if !m.Removed {
			peerCount++
		}
	}
	peerCount = max(peerCount, len(t.Host.Servers())-1) // after a restart, the table lags until there is a leader
	addresses = withMissing(addresses, t.known, peerCount)
	if slices.Equal(addresses, t.known) {
		return
	}
	t.known = addresses
	data, _ := json.Marshal(addresses) // marshaling strings cannot fail
	if err := atomicfile.Write(filepath.Join(t.Dir, KnownPeersFile), data, atomicfile.Options{}); err != nil {
		t.Log.Debug("cannot save member addresses", "error", err)
	}
}

// withMissing adds previously known addresses to seen until there is one for each other member of
// the mesh. A node that starts while some members are down must keep their addresses, because they
// may be the only members that are up when it next starts. It keeps all if peerCount is too low.
func withMissing(seen, previous []string, peerCount int) []string {
	isCountTooLow := peerCount < len(seen)
	for _, address := range previous {
		if (isCountTooLow || len(seen) < peerCount) && !slices.Contains(seen, address) {
			seen = append(seen, address)
		}
	}
	slices.Sort(seen)
	return seen
}
