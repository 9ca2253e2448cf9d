package e2e

import (
	"archive/zip"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestNewerTimeZoneRules updates the system's time zone rules while nodes are running. The leader's
// rules move the stored due time, and the node with the older rules is reported.
func TestNewerTimeZoneRules(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		m.env = []string{"ZONEINFO=" + filepath.Join(m.dir, "zones-"+name)}
		m.add("--repo", "flows")
	}
	m.ready()
	leader := m.leader()
	m.write("zoned.py", "import coflux\n\n@coflux.workflow()\ndef noon():\n    pass\n")
	leader.expectCLI("", "manifests", "register", "--path", m.code, "zoned")
	// The schedule is due in about half a year, so the test cannot reach the due time.
	month := time.Now().AddDate(0, 6, 0).Format("1")
	leader.expectCLI("", "schedules", "create", "noon", "zoned/noon", "--cron", "0 12 15 "+month+" *", "--timezone", "America/Vancouver")
	dueAt := func(hour int) func() string {
		return func() string {
			s := document[map[string]client.Schedule](leader, "schedules", "list")["noon"]
			if s.Next == nil {
				t.Fatalf("the schedule has no due time: %+v", s)
			}
			if due := time.UnixMilli(*s.Next).UTC(); due.Hour() != hour {
				return "the schedule is due at " + due.String()
			}
			return ""
		}
	}
	await(t, waitTimeout, dueAt(19))

	archive, err := zip.OpenReader(filepath.Join(repository(t), "scheduler", "timezones", "zoneinfo.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	hawaii, err := fs.ReadFile(archive, "Pacific/Honolulu")
	dir := filepath.Join(m.dir, "zones-"+leader.name)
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
	await(t, 2*waitTimeout, dueAt(22))
	await(t, waitTimeout, func() string {
		if out := leader.cli("nodes"); !strings.Contains(out.String(), m.others(leader)[0].name+" has time zone rules") {
			return out.String()
		}
		return ""
	})
}
