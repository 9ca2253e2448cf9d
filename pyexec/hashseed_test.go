package pyexec

import (
	"os"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// A node receives the seed when it joins, by which time its fork servers and idle executors exist.
func TestHashSeedReplacesRunningProcesses(t *testing.T) {
	if os.Getenv("PYTHONHASHSEED") != "" {
		t.Skip("the environment sets the seed")
	}
	forEachMode(t, func(t *testing.T, setMode func(*Config)) {
		e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"hashes"} })
		runHash := func() string {
			h := e.start(protocol.Job{Module: "hashes", Target: "string_hash"}).wait(t)
			if h.res == nil || h.res.Value == nil {
				t.Fatal(h.summary())
			}
			return string(h.res.Value.Value)
		}
		var got []string
		for _, seed := range []uint32{7, 8, 7} {
			e.pool.SetHashSeed(seed)
			got = append(got, runHash())
		}
		if e.pool.codebases.own.py.fork && len(e.pool.servers.byKey) > 0 {
			e.waitImported()
		}
		if repeated := runHash(); got[0] == got[1] || got[0] != got[2] || got[0] != repeated {
			t.Errorf("with seeds 7, 8, 7 and 7, the hashes are %v and %s", got, repeated)
		}
	})
}

func TestUserHashSeedTakesPrecedence(t *testing.T) {
	t.Setenv("PYTHONHASHSEED", "0")
	p := newPool(Config{}, workdir.Area{}, &codebase{})
	p.SetHashSeed(7)
	if env := p.supervision.environment(&python{}); len(env) > 0 {
		t.Errorf("executors get %v", env)
	}
}

func TestDeriveHashSeedIsStable(t *testing.T) {
	t.Parallel()
	if none, got := DeriveHashSeed(""), DeriveHashSeed("mesh"); none != 0 || got != 3392821598 {
		t.Errorf("the seeds are %d and %d", none, got)
	}
}
