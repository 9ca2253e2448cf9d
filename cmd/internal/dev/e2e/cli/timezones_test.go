//go:build e2e

package cli

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestNewerTimeZoneRules updates the system's time zone rules while nodes are running. The leader's
// rules move the stored due time, and the node with the older rules is reported.
func TestNewerTimeZoneRules(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		m.Env = []string{"ZONEINFO=" + filepath.Join(m.Dir, "zones-"+name)}
		m.Add("--repo", "flows")
	}
	m.Ready()
	leader := m.Leader()
	m.Write("zoned.py", "import coflux\n\n@coflux.workflow()\ndef noon():\n    pass\n")
	leader.ExpectCLI("", "manifests", "register", "--path", m.Code, "zoned")
	// The schedule is due in about half a year, so the test cannot reach the due time.
	month := time.Now().AddDate(0, 6, 0).Format("1")
	leader.ExpectCLI("", "schedules", "create", "noon", "zoned/noon", "--cron", "0 12 15 "+month+" *", "--timezone", "America/Vancouver")
	dueAt := func(hour int) func() string {
		return func() string {
			s := e2e.Document[map[string]client.Schedule](leader, "schedules", "list")["noon"]
			if s.Next == nil {
				t.Fatalf("the schedule has no due time: %+v", s)
			}
			if due := time.UnixMilli(*s.Next).UTC(); due.Hour() != hour {
				return "the schedule is due at " + due.String()
			}
			return ""
		}
	}
	e2e.Await(t, e2e.WaitTimeout, dueAt(19))

	// The leader's rules apply, and a busy machine may cause an election.
	var updated []*e2e.Node
	e2e.Await(t, 2*e2e.WaitTimeout, func() string {
		if leader = m.Leader(); !slices.Contains(updated, leader) {
			writeNewerRules(m, filepath.Join(m.Dir, "zones-"+leader.Name))
			updated = append(updated, leader)
		}
		return dueAt(22)()
	})
	e2e.Await(t, e2e.WaitTimeout, func() string {
		out := leader.CLI("nodes").String()
		for _, n := range m.Nodes {
			if !slices.Contains(updated, n) && !strings.Contains(out, n.Name+" has time zone rules") {
				return out
			}
		}
		return ""
	})
}

// writeNewerRules writes a release of the time zone rules in which Vancouver has the time of Hawaii.
func writeNewerRules(m *e2e.Mesh, dir string) {
	archive, err := zip.OpenReader(e2e.Source("scheduler", "timezones", "zoneinfo.zip"))
	m.Must(err)
	defer archive.Close()
	hawaii, err := fs.ReadFile(archive, "Pacific/Honolulu")
	m.Must(err)
	m.Must(os.MkdirAll(filepath.Join(dir, "America"), 0o700))
	m.Must(os.WriteFile(filepath.Join(dir, "America", "Vancouver"), hawaii, 0o600))
	m.Must(os.WriteFile(filepath.Join(dir, "tzdata.zi"), []byte("# version 2999a\n"), 0o600))
}
