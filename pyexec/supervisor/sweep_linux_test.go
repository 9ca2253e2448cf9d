//go:build !portable

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

func TestSweep(t *testing.T) {
	t.Parallel()
	prefix := fmt.Sprintf("sweep-%d/", os.Getpid())
	var pids []int
	for _, boot := range []string{"1", "2", "keep"} {
		c := exec.Command("sleep", "1000")
		c.Env = []string{BootEnv + "=" + prefix + boot}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		pids = append(pids, c.Process.Pid)
		t.Cleanup(func() { c.Process.Kill(); c.Wait() })
		for !bootEnvMatches(c.Process.Pid, func(mark string) bool { return mark == prefix+boot }) { // a new process has no environment for a moment
			time.Sleep(time.Millisecond)
		}
	}
	n, err := Sweep("", prefix, prefix+"keep")
	if n != 2 || err != nil {
		t.Errorf("swept %d, %v", n, err)
	}
	if alive(pids[0]) || alive(pids[1]) || !alive(pids[2]) {
		t.Error("the wrong processes were killed")
	}
}

// Processes left behind by a killed node and its supervisor are found even if they run as another
// user.
func TestSweepOtherUser(t *testing.T) {
	sandbox.RequireRoot(t)
	u, err := confine.FindUser("nobody")
	if err != nil {
		t.Fatal(err)
	}
	boot := fmt.Sprintf("sweep-other-%d/", os.Getpid())
	cmd := u.Command(t.Context(), "/bin/sleep", "1000")
	cmd.Env = append(cmd.Env, BootEnv+"="+boot+"1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hasMark := func(mark string) bool { return mark == boot+"1" }
	for name := ""; !strings.Contains(name, "sleep") || !bootEnvMatches(cmd.Process.Pid, hasMark); { // wait for the exec, which changes the name first
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid))
		if err != nil {
			t.Fatal(err)
		}
		name = string(text)
	}
	if n, err := Sweep("", boot, boot+"2"); n != 1 || err != nil {
		_ = cmd.Process.Kill()
		t.Errorf("killed %d processes: %v", n, err)
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("the process was not killed: %v", err)
	}
}

// alive reports whether a process is running; a zombie is not.
func alive(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}
