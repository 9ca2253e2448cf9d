package pyexec

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// With --kill-grace, a cancelled command receives SIGTERM and can clean up.
func TestCancelledCommandGetsSIGTERM(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Modules, c.KillGrace = []string{"coflux.shell"}, 20*time.Second })
	file := filepath.Join(t.TempDir(), "pids")
	const command = `trap 'echo cleaned > $FILE; exit' TERM; echo $$ > $FILE.new; mv $FILE.new $FILE; while :; do sleep 0.05; done`
	h := e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, command, map[string]string{"FILE": file})})
	waitPids(t, file)
	e.pool.Kill(h.id)
	h.wait(t)
	if text, err := os.ReadFile(file); err != nil || string(text) != "cleaned\n" {
		t.Errorf("the command wrote %q: %v", text, err)
	}
}

// A command that is conditional on a test does not fail when there is nothing to do.
func TestConditionalCommand(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Modules = []string{"coflux.shell"} })
	for command, wantErr := range map[string]bool{
		"[ -d /no/such ] && echo found": false, "test -d / && false | exit 2": true, "test -d / && ls /no/such": true, "test -d / && { echo odd; exit 1; }": true,
		"test -d /no/such || exit 1": true, "exit 1": true, "test -d / && grep -q x /dev/null": true, "[ -d /no/such ] && echo found; false": true,
		"[ -d / ] && [ -d '/no && such' ] && find . -exec true \\;": false, "[ -d /no/such ] && if true; then false; fi": false, "test -d /no/such": true,
		"[ -d /no/such ] && true & false": true, `test "a && b" = c && ls 2>&1`: false,
	} {
		h := e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, command)})
		if h.wait(t); (h.res.Error != nil) != wantErr || strings.Contains(fmt.Sprint(h.logs), "nothing to do") == wantErr {
			t.Errorf("%s: %+v, logs %s", command, h.res.Error, h.logs)
		}
	}
}

// A command's error message is the last line of its stderr. If stderr is empty, the message names
// the command.
func TestCommandErrorMessage(t *testing.T) {
	t.Parallel()
	e := newEngine(t, func(c *Config) { c.Modules = []string{"coflux.shell"} })
	for command, want := range map[string]string{
		`echo first >&2; printf '10%%\rthe disk is full\n\n' >&2; echo done; exit 4`: "the disk is full (exit status 4)",
		"exit 3": "Command 'exit 3' returned non-zero exit status 3.",
	} {
		h := e.start(protocol.Job{Module: "coflux.shell", Target: "run", Arguments: values(t, command)})
		if h.wait(t); h.res == nil || h.res.Error == nil || h.res.Error.Message != want {
			t.Errorf("%s: %+v, want the error %q", command, h.res, want)
		}
	}
}
