package pyexec

import (
	"crypto/sha256"
	"encoding/binary"
	"os"
	"slices"
	"strconv"
)

// DeriveHashSeed derives the PYTHONHASHSEED of a mesh from its cluster ID, which is random and
// persistent. It returns 0, for no seed, if the ID is empty. Runs in flight depend on this
// function: changing it changes the iteration order of their sets.
func DeriveHashSeed(clusterID string) uint32 {
	if clusterID == "" {
		return 0
	}
	sum := sha256.Sum256([]byte("PYTHONHASHSEED " + clusterID))
	return max(1, binary.BigEndian.Uint32(sum[:]))
}

// SetHashSeed makes later executions run with the given PYTHONHASHSEED, so that a set has the same
// order on every node. Python reads the seed at startup, so fork servers and idle executors with
// another seed are replaced. It does nothing if seed is 0 or the user has set the variable.
func (p *Pool) SetHashSeed(seed uint32) {
	if seed == 0 || os.Getenv("PYTHONHASHSEED") != "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.supervision.hashSeed.Swap(seed) == seed || p.supervision.state != stateRunning {
		return
	}
	p.reuse.dropReusable(func(*executor) bool { return true })
	for _, fs := range slices.Concat(p.servers.plainServers, p.servers.recent) {
		p.servers.restartServer(fs)
	}
	p.dispatcher.reassign()
}

// environment returns the variables with which executors and fork servers of an interpreter start.
func (sv *supervision) environment(py *python) []string {
	seed := sv.hashSeed.Load()
	if seed == 0 {
		return py.env
	}
	return append(slices.Clip(py.env), "PYTHONHASHSEED="+strconv.FormatUint(uint64(seed), 10))
}
