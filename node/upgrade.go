package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
)

// Upgrade says what happens when this version of the program opens the data of a node.
type Upgrade struct {
	// Former says that the data has the first format, whose nodes do not encrypt their traffic. They cannot work beside newer ones.
	Former bool
	// Nodes is how many the mesh has.
	Nodes int
	// Converts says that workflows get the options that are only in their definitions.
	Converts bool
	// Needs is what a person has to do first, nil for nothing.
	Needs error
}

// CheckUpgrade reads the data directory of a node, which may be running, and changes nothing in it.
func CheckUpgrade(cfg Config) (u Upgrade, err error) {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "lineage")); err != nil {
		return u, fmt.Errorf("%s is not the data directory of a node: check --data-dir", cfg.DataDir)
	}
	for range 3 { // a running node may write while its files are copied
		if u, err = cfg.checkCopy(); err == nil {
			break
		}
	}
	return u, err
}

func (c Config) checkCopy() (u Upgrade, err error) {
	place, err := os.MkdirTemp("", "coflux-check-")
	if err != nil {
		return u, err
	}
	defer os.RemoveAll(place)
	for _, part := range []string{"lineage", keys.SecretFile} {
		text, err := os.ReadFile(filepath.Join(c.DataDir, part))
		if err == nil {
			err = os.WriteFile(filepath.Join(place, part), text, 0o600)
		}
		if err != nil && !(part == keys.SecretFile && errors.Is(err, fs.ErrNotExist)) {
			return u, err
		}
	}
	if err := os.CopyFS(filepath.Join(place, "raft"), os.DirFS(filepath.Join(c.DataDir, "raft"))); err != nil {
		return u, err
	}
	tables := state.New()
	data, err := consensus.OpenOffline(place, consensus.StoreMachine(tables), hclog.NewNullLogger())
	if err != nil {
		return u, err
	}
	data.Close()
	if data.Damage != "" {
		return u, errors.New("the log cannot be read to its end: " + data.Damage)
	}
	view := tables.View()
	live := slices.DeleteFunc(slices.Collect(view.Members()), func(m *state.Member) bool { return m.Removed })
	u.Nodes, u.Converts = len(live), len(modules.AddOptions(view)) > 0
	u.Former = !slices.ContainsFunc(live, func(m *state.Member) bool { return m.Version != "" })
	if c.DataDir = place; !Loopback(c.BindAddress()) {
		_, u.Needs = c.MeshSecrets()
	}
	return u, nil
}
