//go:build e2e

package cli

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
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

	archive, err := zip.OpenReader(e2e.Source("scheduler", "timezones", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	hawaii, err := fs.ReadFile(archive, "Pacific/Honolulu")
	dir := filepath.Join(m.Dir, "zones-"+leader.Name)
	if err == nil {
		err = os.MkdirAll(filepath.Join(dir, "America"), 0o700)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "America", "Vancouver"), hawaii, 0o600)
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "tzdata.zi"), []byte("# version 2999a\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	e2e.Await(t, 2*e2e.WaitTimeout, dueAt(22))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out := leader.CLI("nodes"); !strings.Contains(out.String(), m.Others(leader)[0].Name+" has time zone rules") {
			return out.String()
		}
		return ""
	})
}
