package main

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

// closedPort returns a loopback address at which nothing listens, and which no other test can take.
func closedPort(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}

// withoutMesh lists the commands that need no node, or that start their own processes and wait for one.
var withoutMesh = []string{
	"__complete", "agent.run", "backup inspect", "backup restore", "bench", "calendars countries", "contexts", "dev",
	"logout", "manifests discover", "node", "pools check", "pools create", "pools run", "sdk install", "worker",
}

// unreachableArguments has the arguments of the commands for which placeholders are not valid. DIR has a
// project, and HOST is the closed port.
var unreachableArguments = map[string][]string{
	"backfill":           {"shop/order --each day=1,2"},
	"backup save":        {"DIR/backup"},
	"calendars import":   {"bank DIR/days.ics"},
	"deploy":             {"DIR", "DIR --dry-run"},
	"doctor":             {"", "--wait --timeout 1s", "--bundle DIR/bundle.tar.gz"},
	"events delete":      {"--key paid"},
	"failures dismiss":   {"--all"},
	"failures resolve":   {"R222222:1 --no-effect"},
	"failures retry":     {"--all"},
	"fix":                {"R222222"},
	"history set":        {"--keep 30d"},
	"issuers add":        {"http://HOST --audience ci --grant read --yes"},
	"links create":       {"shop/order --expires 14d"},
	"logs":               {"R222222", "R222222 --follow", "--grep paid"},
	"manifests register": {"--path DIR shop"},
	"once forget":        {"charge:7"},
	"once record":        {"charge:7 --value 1"},
	"once release":       {"--all"},
	"runs cancel":        {"R222222"},
	"runs check":         {"R222222"},
	"runs delete":        {"R222222"},
	"runs move":          {"R222222"},
	"runs repair":        {"R222222 --value 1"},
	"runs rerun":         {"R222222"},
	"schedules backfill": {"daily --from 2026-03-01 --to 2026-03-02"},
	"schedules update":   {"daily --every 1h"},
	"webhooks add":       {"orders shop/order"},
	"webhooks update":    {"orders --wait 1m"},
	"workspaces update":  {"--name other"},
}

var placeholders = strings.NewReplacer(
	"MODULE/TARGET", "shop/order", "MODULE/NAME", "shop/order", "MODULE/TASK", "shop/order",
	"SCRIPT.py", "DIR/shop.py", "FILE", "DIR/file", "URL", "http://HOST", "DURATION", "1h", "LIMIT", "1",
	"INPUT", "R222222/i1", "RUN", "R222222", "STEP", "R222222:1", "KEY", strings.Repeat("a", 64),
)

// Every command ends with the status for no response, and none panics.
func TestCommandsWithoutNode(t *testing.T) {
	t.Parallel()
	host := closedPort(t)
	var wg sync.WaitGroup
	for _, c := range commands() {
		if c.Offline || slices.Contains(withoutMesh, c.Name) {
			continue
		}
		variants, ok := unreachableArguments[c.Name]
		if !ok {
			required, _, _ := strings.Cut(c.Args, "[")
			variants = []string{placeholders.Replace(strings.ReplaceAll(required, "...", ""))}
		}
		for _, arguments := range variants {
			for _, output := range []string{"", " -o json"} {
				line := c.Name + output + " " + arguments
				dir := t.TempDir()
				wg.Go(func() { expectNoResponse(t, line, host, dir) })
			}
		}
	}
	wg.Wait()
}

const yearlyHoliday = `BEGIN:VCALENDAR
BEGIN:VEVENT
DTSTART;VALUE=DATE:20260101
RRULE:FREQ=YEARLY
END:VEVENT
END:VCALENDAR
`

func expectNoResponse(t *testing.T, line, host, dir string) {
	for name, content := range map[string]string{
		"shop.py":  "import coflux\n@coflux.workflow\ndef order(): pass\n",
		"file":     "A=1\n",
		"days.ics": yearlyHoliday,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Error(err)
		}
	}
	var output bytes.Buffer
	env := map[string]string{"COFLUX_HOST": host, "HOME": dir}
	a := &cli.App{
		Stdin:  strings.NewReader("cflx_" + strings.Repeat("a", 64)),
		Stdout: &bytes.Buffer{}, Stderr: &output, Now: time.Now,
		Size: func() (int, int) { return 80, 24 },
		Env: func(name string) (string, bool) {
			value, ok := env[name]
			return value, ok
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	arguments := strings.Fields(strings.NewReplacer("DIR", dir, "HOST", host).Replace(line))
	if status := execute(ctx, a, arguments); status != cli.StatusNoResponse || ctx.Err() != nil {
		t.Errorf("coflux %s: status %d, %v: %s", line, status, ctx.Err(), &output)
	}
}
