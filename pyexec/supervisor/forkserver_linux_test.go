//go:build !portable

package supervisor

import (
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// A new fork is in its server's process group, so it dies with the server, even if the server has
// already reported it.
func TestForkOfKilledServerIsNotAdopted(t *testing.T) {
	t.Parallel()
	for name, kill := range map[string]func(s *server, f *forkServer){
		"by the node": func(s *server, f *forkServer) { s.kill(f.id) },
		"and reaped": func(s *server, f *forkServer) { // as in reapOne, which would take any test's child
			syscall.Kill(-f.pid, syscall.SIGKILL)
			delete(s.procs, f.pid)
		},
	} {
		t.Run(name, func(t *testing.T) {
			localEnd, nodeEnd, err := controlPair()
			if err != nil {
				t.Fatal(err)
			}
			defer nodeEnd.Close()
			conn, err := newChannel(localEnd)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.close()
			s, err := newServer(conn, Settings{}, nil)
			if err != nil {
				t.Fatal(err)
			}
			f := &forkServer{id: forkServerIDBase, pid: startInGroup(t, 0), pending: map[uint64]*time.Timer{7: time.NewTimer(time.Hour)}}
			s.procs[f.pid], s.forkServers[f.id] = f.id, f
			fork := startInGroup(t, f.pid)

			kill(s, f)
			s.adoptFork(f, 7, fork)

			buf := make([]byte, maxPacket)
			n, err := nodeEnd.Read(buf)
			if err != nil {
				t.Fatal(err)
			}
			if m, _, err := parsePacket(buf[:n], nil); err != nil || m.Op != "notForked" {
				t.Errorf("the node received %q, %v", m.Op, err)
			}
		})
	}
}

// startInGroup starts a process in a process group, or in a new one for 0, and returns its pid.
func startInGroup(t *testing.T, group int) int {
	cmd := exec.Command("sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: group}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return cmd.Process.Pid
}
