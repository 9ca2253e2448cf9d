//go:build !portable

package pyexec

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"golang.org/x/sys/unix"
)

// asServiceEnv makes the test process run as a non-root user with only the capabilities of the
// packaged service.
const asServiceEnv = "COFLUX_TEST_AS_SERVICE"

// Python runs as another user, both under root and under a service that has only the required
// capabilities.
func TestOtherUser(t *testing.T) {
	heavy.Skip(t)
	if os.Getenv(asServiceEnv) == "" {
		sandbox.RequireRoot(t)
		t.Run("service", func(t *testing.T) {
			skipUnlessSlow(t)
			t.Parallel()
			cmd := exec.Command("/proc/self/exe", "-test.run=^TestOtherUser$", "-test.v")
			cmd.Env = append(os.Environ(), asServiceEnv+"=1", "HOME=/")
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Credential:  &syscall.Credential{Uid: 65533, Gid: 65533},
				AmbientCaps: []uintptr{unix.CAP_SETUID, unix.CAP_SETGID, unix.CAP_KILL},
			}
			out, err := cmd.CombinedOutput()
			if err != nil || !strings.Contains(string(out), "--- PASS: TestOtherUser/fork") {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
	for _, mode := range []string{modePreloaded, "fork", "spawn"} {
		t.Run(mode, func(t *testing.T) {
			if mode != modePreloaded {
				skipUnlessSlow(t)
			}
			t.Parallel()
			checkOtherUser(t, mode)
		})
	}
}

// nobodyUser returns the user "nobody", which exists on every system, and an interpreter that this
// user can run.
func nobodyUser(t *testing.T) (*confine.User, string) {
	t.Helper()
	u, err := confine.FindUser("nobody")
	if err != nil {
		t.Fatal(err)
	}
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	for _, python := range []string{b.python, "/usr/bin/python3"} {
		if _, _, err := interpreter.Choose(u.Command, python, nil); err == nil {
			return u, python
		}
	}
	t.Skip("no Python interpreter is executable by user nobody")
	return nil, ""
}

// worldWritableDir returns a world-writable directory with the test modules.
func worldWritableDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{filepath.Dir(dir), dir} {
		if err := os.Chmod(d, 0o777); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"hostile.py", "basic.py", "pausing.py", "locking.py"} {
		code, err := os.ReadFile(filepath.Join("testdata/mods", name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), code, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// otherUserPool is a pool that runs Python as another user.
type otherUserPool struct {
	*engine
	user *confine.User
	dir  string // world-writable
	data string // readable only by the pool
}

func newOtherUserPool(t *testing.T, mode string) otherUserPool {
	t.Helper()
	u, python := nobodyUser(t)
	dir := worldWritableDir(t)
	data := filepath.Join(dir, "data")
	scratch := filepath.Join(data, "scratch")
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(data, 0o711); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if leftovers, _ := filepath.Glob(filepath.Join(scratch, workdir.AreaName, "[xl]*")); len(leftovers) > 0 {
			t.Errorf("files left behind: %v", leftovers)
		}
		if err := confine.RemoveTree(filepath.Join(scratch, workdir.AreaName, "code")); err != nil { // t.TempDir lacks the permission
			t.Error(err)
		}
	})
	return otherUserPool{newEngine(t, func(c *Config) {
		c.Executor = mode
		c.User = u
		c.Scratch = scratch
		c.Path = []string{dir}
		c.Modules = []string{"hostile", "basic", "pausing", "locking"}
		c.Python, c.Limits.Files = python, 500
	}), u, dir, data}
}

func (o otherUserPool) startHostile(t *testing.T, target string, args ...any) *testHost {
	return o.start(protocol.Job{Module: "hostile", Target: target, Arguments: values(t, args...)})
}

func checkOtherUser(t *testing.T, mode string) {
	o := newOtherUserPool(t, mode)
	t.Run("identity", func(t *testing.T) { checkOtherUserIdentity(t, o) })
	t.Run("values", func(t *testing.T) { checkOtherUserValues(t, o) })
	t.Run("isolation", func(t *testing.T) { checkExecutionIsolation(t, o) })
	t.Run("pause", func(t *testing.T) {
		b := o.startBeating(t, o.dir)
		o.pool.Expire([]string{b.id})
		_, written := b.awaitPause()
		b.expectSilence(written)
		b.resume(written)
		b.expectCompletion()
	})
	t.Run("locks", func(t *testing.T) {
		o.expectLastingPause(t, "own_sockets")
		h, _ := o.startHolding(t, "detached_flock")
		o.pool.Expire([]string{h.id})
		if got := h.wait(t).summary(); got != "lost" || !strings.Contains(h.printed(), "it holds a lock on") {
			t.Errorf("the execution ended as %s, with the log %q", got, h.printed())
		}
	})
	for _, cause := range []string{"return", "cancel", "supervisor killed"} {
		t.Run(cause, func(t *testing.T) {
			file := filepath.Join(o.dir, "pids of "+cause)
			h := o.start(protocol.Job{Target: "start_detached", Arguments: values(t, file, cause)})
			pids := waitPids(t, file)
			switch cause {
			case "cancel":
				o.pool.Kill(h.id)
			case "supervisor killed":
				o.pool.supervision.supervisor.Kill()
			}
			h.wait(t)
			for _, pid := range pids {
				if running(pid) {
					t.Errorf("process %d of %v outlived its execution", pid, pids)
				}
			}
		})
	}
}

func checkOtherUserIdentity(t *testing.T, o otherUserPool) {
	var info struct {
		UIDs, GIDs, Core, OpenFDs []int
		Capabilities, NoNewPrivs  string
		Home, Secrets, Mode       []string
		Files, Nice               int
	}
	h := o.startHostile(t, "process_info").wait(t)
	var text string
	err := json.Unmarshal(h.value, &text)
	if err == nil {
		err = json.Unmarshal([]byte(text), &info)
	}
	if err != nil {
		t.Fatalf("%v: %+v", err, h.res)
	}
	u := o.user
	if !slices.Equal(info.UIDs, []int{u.UID, u.UID, u.UID, u.UID}) || !slices.Equal(slices.Compact(info.GIDs), []int{u.GID}) {
		t.Errorf("UIDs = %v, GIDs = %v", info.UIDs, info.GIDs)
	}
	if strings.Trim(info.Capabilities, "0") != "" || info.NoNewPrivs != "1" || !slices.Equal(info.Core, []int{0, 0}) || info.Files != 500 || info.Nice < 5 {
		t.Errorf("capabilities and limits = %+v", info)
	}
	if !slices.Equal(info.Home, []string{u.Home, u.Name, u.Name}) || len(info.Secrets) > 0 {
		t.Errorf("unexpected environment: %v, secrets %v", info.Home, info.Secrets)
	}
	if len(info.OpenFDs) > 0 || !slices.Equal(info.Mode, []string{"0o700", "0o700"}) {
		t.Errorf("the process has descriptors %v, and directories with modes %v", info.OpenFDs, info.Mode)
	}
}

// File-backed values are passed in both directions, although neither side can read the other's
// directories.
func checkOtherUserValues(t *testing.T, o otherUserPool) {
	privateDir := filepath.Join(o.data, "blobs")
	text, _ := json.Marshal(strings.Repeat("long ", 50_000))
	if err := os.Mkdir(privateDir, 0o700); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(privateDir, "value")
	if err := os.WriteFile(file, text, 0o400); err != nil {
		t.Fatal(err)
	}
	h := o.start(protocol.Job{Module: "hostile", Target: "echo", Arguments: []protocol.Value{{Type: "file", Format: "json", Path: file}}}).wait(t)
	if h.res == nil || h.res.Value == nil || h.res.Value.Type != "file" || string(h.value) != string(text) {
		t.Errorf("the value was not returned: %+v", h.res)
	}
}

// Executions of the same user cannot see the files or affect the processes of other executions or
// of the pool.
func checkExecutionIsolation(t *testing.T, o otherUserPool) {
	file := filepath.Join(o.dir, "pids")
	victim := o.startHostile(t, "wait_forever", file)
	victims := waitPids(t, file)
	secret := filepath.Join(o.data, "mesh-secret")
	if err := os.WriteFile(secret, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	scratch := o.pool.cfg.Scratch
	paths := []string{o.data, secret, scratch, filepath.Join(scratch, "guard.log"), filepath.Join(scratch, workdir.AreaName), o.pool.dirs.temp.Path}
	pids := append([]int{os.Getpid(), o.pool.supervision.supervisor.PID()}, victims...)
	h := o.startHostile(t, "probe_access", paths, pids).wait(t)
	var succeeded []string
	if err := json.Unmarshal(h.value, &succeeded); err != nil {
		t.Fatalf("%v: %+v", err, h.res)
	}
	abi, _, _ := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	landlock := int(abi) // the version; negative = none
	for _, action := range succeeded {
		switch {
		case strings.HasPrefix(action, "writes into "+filepath.Join(scratch, workdir.AreaName)), strings.HasPrefix(action, "writes into "+o.pool.dirs.temp.Path): // its own file
		case strings.HasPrefix(action, "signals") && landlock < 6 && !strings.HasSuffix(action, fmt.Sprint(" ", pids[0])) && !strings.HasSuffix(action, fmt.Sprint(" ", pids[1])):
		case strings.HasPrefix(action, "sees") && landlock < 2:
		default:
			t.Errorf("an execution %s", action)
		}
	}
	if landlock >= 6 {
		if h := o.startHostile(t, "kill_all").wait(t); string(h.value) != `"alive"` {
			t.Errorf("the execution died: %+v", h.res)
		}
		if !running(victims[0]) || !running(victims[1]) {
			t.Error("an execution killed another one")
		}
	}
	o.pool.Kill(victim.id)
	victim.wait(t)
}
