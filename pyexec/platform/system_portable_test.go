//go:build darwin || (linux && portable)

package platform

import (
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
)

// On a Mac, this checks the kernel's answers, on which the emulation is modeled.
func TestProcessesDescribesAChild(t *testing.T) {
	args := []string{"/bin/sh", "-c", `trap '' HUP; trap : USR1; echo; read _`, "two words", ""}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer input.Close()
	output.Read(make([]byte, 1))

	pid := cmd.Process.Pid
	table, err := Processes()
	i := slices.IndexFunc(table, func(p Process) bool { return p.PID == pid })
	if err != nil || i < 0 {
		t.Fatalf("the child is not among %d processes: %v", len(table), err)
	}
	p := table[i]
	if p.Parent != os.Getpid() || p.Group != pid || p.Started == 0 || p.IsZombie || p.IsStopped {
		t.Errorf("its row is %+v", p)
	}
	if p.Ignored>>(syscall.SIGHUP-1)&1 == 0 || p.Caught>>(syscall.SIGUSR1-1)&1 == 0 {
		t.Errorf("it ignores %b and catches %b", p.Ignored, p.Caught)
	}
	if got := Arguments(pid); len(got) != len(args) || !slices.Equal(got[1:], args[1:]) {
		t.Errorf("its arguments are %q", got)
	}
}
