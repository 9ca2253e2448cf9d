//go:build e2e

package faults

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// blobBytes returns the size of a node's blobs.
func blobBytes(n *e2e.Node) (total int64) {
	_ = filepath.WalkDir(filepath.Join(n.Dir, "blobs"), func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if info, err := d.Info(); err == nil {
				total += info.Size()
			}
		}
		return nil
	})
	return total
}

// Generated values wait in each kind of holder, while their sources are deleted and other runs exceed
// the disk limit. One node is off at first, and the leader is killed after its return. It takes about
// eight minutes, because unused files stay for five.
func TestNeededValuesSurviveRetention(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	const limit, noiseBytes = 20 << 20, 2 << 20
	seeds := 2
	if n, err := strconv.Atoi(os.Getenv("COFLUX_VALUE_SEEDS")); err == nil {
		seeds = n
	}
	m := e2e.NewMesh(t)
	flows, err := os.ReadFile(e2e.Source("cmd/internal/dev/e2e/testdata/references.py"))
	m.Must(err)
	m.Write("references.py", string(flows))
	for range 3 {
		m.Add("--repo", "flows", "--repo", "references", "--archive-after", "2s")
	}
	m.Ready()
	off := m.Others(m.Leader())[0]
	n := m.Others(off)[0]

	receivers, sources := map[string]string{}, []string{e2e.SubmitNoWait(n, "references/unneeded")}
	for seed := range seeds {
		for _, kind := range []string{"file", "asset", "entry", "handle", "stream"} {
			for _, holder := range []string{"queued", "received", "result", "state"} {
				args := []string{fmt.Sprint(seed), kind, holder}
				receivers[strings.Join(args, " ")] = e2e.SubmitNoWait(n, append([]string{"references/receiver"}, args...)...)
				sources = append(sources, e2e.SubmitNoWait(n, append([]string{"references/source"}, args...)...))
			}
		}
	}
	for _, run := range sources {
		m.AwaitValue(n, run)
	}
	m.Write("upload", strings.Repeat("u", 1<<20))
	off.ExpectCLI(e2e.PayloadKey("u"), "blobs", "put", filepath.Join(m.Code, "upload"))
	off.HardKill()
	n.ExpectCLI("", "history", "set", "--keep-disk", fmt.Sprint(limit), "--keep-values", "1s", "--yes")
	if o := n.CLI(append([]string{"runs", "delete", "--yes"}, sources...)...); o.Status != 1 || !strings.Contains(o.Stderr, "needs it") {
		t.Error(o)
	}

	inUse := blobBytes(n)
	var written, peak int64
	write := func() {
		m.AwaitValue(n, e2e.SubmitNoWait(n, "references/noise", fmt.Sprint(noiseBytes)))
		written += noiseBytes
		for _, n := range m.Running() {
			peak = max(peak, blobBytes(n))
		}
		time.Sleep(2 * time.Second) // sets the rate of writes
	}
	for written < 4*limit {
		write()
	}
	e2e.Await(t, e2e.ReclaimTimeout, func() string {
		for _, n := range m.Running() {
			if size := blobBytes(n); size > inUse+limit {
				return fmt.Sprintf("%s has %d bytes of blobs while another node is off", n.Name, size)
			}
		}
		return ""
	})
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		write()
	}
	off.Start()
	m.Ready()
	leader := m.Leader()
	leader.HardKill()
	leader.Start()
	m.Ready()
	e2e.Await(t, 2*e2e.ReclaimTimeout, func() string {
		if write(); payloadCopies(m, "f") > 0 {
			return "the file of a deleted run is still stored"
		}
		return ""
	})

	if copies := payloadCopies(m, "u"); copies != 3 {
		t.Errorf("the upload to the node that was off has %d copies", copies)
	}
	for name := range receivers {
		n.ExpectCLI("", "events", "send", "read "+name)
	}
	missing := 0
	for name, run := range receivers {
		if r, err := m.Result(n, run, e2e.WaitTimeout); err != nil || !r.OK() || string(r.Value.Data) != "true" {
			missing++
			t.Errorf("%s: %v\n%s", name, err, n.CLI("runs", "result", run))
		}
	}
	t.Logf("%d of %d needed values were missing; %d MiB written; peak %d MiB of blobs on a node, with a limit of %d MiB and %d MiB in use",
		missing, len(receivers), written>>20, peak>>20, limit>>20, inUse>>20)
}
