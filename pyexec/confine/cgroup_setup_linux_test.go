//go:build !portable

package confine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

func TestMain(m *testing.M) {
	if os.Getenv(openGroupsEnv) != "" {
		openGroupsMain()
		return
	}
	sandbox.Enter()
	os.Exit(m.Run())
}

// requireCgroups skips the test if cgroups cannot be created here. COFLUX_TEST_CGROUPS=required
// forbids skipping.
func requireCgroups(t *testing.T) Groups {
	t.Helper()
	g := OpenGroups()
	if g.Dir == "" {
		if os.Getenv("COFLUX_TEST_CGROUPS") == "required" {
			t.Fatal(g.Reason)
		}
		t.Skip("cgroups cannot be created here: " + g.Reason)
	}
	return g
}

// Cgroups left by an earlier node are removed, unless they are in use.
func TestLeftoverCgroupsAreRemoved(t *testing.T) {
	g := requireCgroups(t)
	old, used := filepath.Join(g.Dir, groupPrefix+"-old-1"), filepath.Join(g.Dir, groupPrefix+"-used-1")
	for _, dir := range []string{old, used} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	startInCgroup(t, used, "sleep", "1000")
	g.Sweep()
	if _, err := os.Stat(old); !os.IsNotExist(err) {
		t.Errorf("the old cgroup still exists: %v", err)
	}
	if _, err := os.Stat(used); err != nil {
		t.Error(err)
	}
}

// startInCgroup starts a process in a cgroup. Both are removed when the test ends.
func startInCgroup(t *testing.T, dir string, argv ...string) *exec.Cmd {
	t.Helper()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), openGroupsEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(f.Fd())}
	out := &strings.Builder{}
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		os.Remove(filepath.Join(dir, nodeGroup))
		os.Remove(dir)
	})
	return cmd
}

// openGroupsEnv makes the test binary print the result of OpenGroups, and the cgroup that it is in
// afterwards.
const openGroupsEnv = "COFLUX_TEST_OPEN_GROUPS"

func openGroupsMain() {
	g := OpenGroups()
	own, err := ownGroup()
	fmt.Println(filepath.Base(g.Dir), filepath.Base(own), g.Reason, err)
}

// A node creates cgroups under its own cgroup if it is the only process there, or under the parent
// if a service manager has already placed it in the leaf cgroup that it would have moved to.
func TestCgroupLocation(t *testing.T) {
	root := requireCgroups(t).Dir
	for name, c := range map[string]struct {
		leaf   string // the cgroup in which the node starts, below the test's own cgroup
		shared bool   // whether the cgroup contains another process
		want   string // NAME is the name of the test's own cgroup
	}{
		"only process":         {"", false, "NAME coflux-node  <nil>"},
		"shared cgroup":        {"", true, ". NAME cannot use cgroup DIR: it contains other processes; run the node as a separate service (systemd: Delegate=memory) <nil>"},
		"already in leaf":      {nodeGroup, false, "NAME coflux-node  <nil>"},
		"no memory controller": {"plain", false, ". plain cannot use cgroup DIR/plain: the memory controller is not available <nil>"},
		"other leaf name":      {"leaf", false, ". leaf cannot use cgroup DIR/leaf: the memory controller is not available <nil>"},
	} {
		t.Run(name, func(t *testing.T) {
			own := filepath.Join(root, "coflux-test-"+strings.ReplaceAll(name, " ", "-"))
			dir := filepath.Join(own, c.leaf)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.Remove(own) })
			if c.shared {
				startInCgroup(t, dir, "sleep", "1000")
			}
			cmd := startInCgroup(t, dir, os.Args[0])
			cmd.Wait()
			want := strings.NewReplacer("NAME", filepath.Base(own), "DIR", own).Replace(c.want)
			if got := strings.TrimSpace(fmt.Sprint(cmd.Stdout)); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}
