package pyexec

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/hashicorp/go-hclog"
)

// helperEnv makes the test binary act as a node. Its value is the scratch directory, the address of
// a peer, and the lease in milliseconds (0 = none).
const helperEnv = "COFLUX_TEST_NODE"

const helperBoot = "helper/"

// helperMain is a node that runs spawn_children and renews its lease until it is stopped or killed.
func helperMain(args string) {
	f := strings.Split(args, ",")
	scratch, peer := f[0], f[1]
	lease, _ := strconv.Atoi(f[2])
	mode := os.Getenv(executorTestEnv)
	cfg := Config{
		Path: []string{"testdata/mods"}, Modules: []string{"basic"}, Warm: 1, Scratch: scratch, BootID: helperBoot + scratch,
		Python: os.Getenv("COFLUX_TEST_PYTHON"), Executor: mode, Logger: hclog.NewNullLogger(),
	}
	if mode == modePreloaded {
		cfg.Executor = ""
	}
	p, err := New(cfg)
	if err == nil {
		err = p.Start(context.Background())
	}
	if err == nil && mode == modePreloaded {
		_, err = p.Catalog.Discover(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	p.SetPeers([]supervisor.DeathReport{
		{Network: "tcp", Address: "127.0.0.1:1", Data: []byte("unreachable peer\n")},
		{Network: "tcp", Address: peer, Data: []byte("gone " + scratch + "\n"), ReplyPrefix: "ok"},
	})
	e := &engine{pool: p, execs: map[string]*testHost{}}
	for mode == modePreloaded && !e.allImported() {
		time.Sleep(time.Millisecond)
	}
	arg, _ := json.Marshal(filepath.Join(scratch, "pids"))
	e.start(protocol.Job{Target: "spawn_children", Arguments: []protocol.Value{protocol.Inline(arg)}})
	for {
		if lease > 0 {
			p.AliveUntil(supervisor.Boottime() + int64(lease)*int64(time.Millisecond))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// startFakePeer starts a fake peer and returns its address and the messages that it receives. Its
// first reply is a refusal.
func startFakePeer(t *testing.T) (string, chan string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	received := make(chan string, 10)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for response := "no\n"; ; response = "ok\n" {
			c, err := l.Accept()
			if err != nil {
				return
			}
			line, _ := bufio.NewReader(c).ReadString('\n')
			c.Write([]byte(response))
			c.Close()
			received <- line
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String(), received
}

func startHelper(t *testing.T, lease int, mode string) (*exec.Cmd, []int, chan string) {
	t.Helper()
	addr, received := startFakePeer(t)
	scratch, python := scratch(t)
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s,%s,%d", helperEnv, scratch, addr, lease), executorTestEnv+"="+mode,
		"COFLUX_TEST_PYTHON="+python)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = dieWithParent() // in case a test panics
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		// Its supervisor is the last process to use the scratch directory.
		if n, err := supervisor.Sweep(scratch, helperBoot+scratch, ""); n != 0 || err != nil {
			t.Errorf("the sweep found %d processes (%v)", n, err)
		}
	})
	return cmd, waitPids(t, filepath.Join(scratch, "pids")), received
}

func waitAllExited(pids []int, timeout time.Duration) (time.Duration, bool) {
	start := time.Now()
	for time.Since(start) < timeout {
		alive := 0
		for _, pid := range pids {
			if running(pid) {
				alive++
			}
		}
		if alive == 0 {
			return time.Since(start), true
		}
		time.Sleep(time.Millisecond)
	}
	return 0, false
}

func expectDeathReports(t *testing.T, received chan string) {
	t.Helper()
	for _, ordinal := range []string{"first", "second"} {
		select {
		case line := <-received:
			if !strings.HasPrefix(line, "gone ") {
				t.Errorf("%s death report = %q", ordinal, line)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("no %s death report was received", ordinal)
		}
	}
}

// The executions of a hung node are killed when their leases expire.
func TestHungNode(t *testing.T) {
	t.Parallel()
	const lease = 3 * time.Second
	cmd, pids, received := startHelper(t, int(lease.Milliseconds()), "")
	time.Sleep(lease * 3 / 2) // the node renews its lease, so nothing should be killed
	for _, pid := range pids {
		if !running(pid) {
			t.Fatalf("process %d died while its node was alive", pid)
		}
	}
	cmd.Process.Signal(syscall.SIGSTOP)
	elapsed, ok := waitAllExited(pids, lease+10*time.Second)
	if !ok {
		t.Fatal("executions outlived the deadline of a hung node")
	}
	t.Logf("processes exited %s after SIGSTOP", elapsed)
	cmd.Process.Kill() // now the supervisor kills its warm processes
	expectDeathReports(t, received)
}

func TestKilledNode(t *testing.T) {
	t.Parallel()
	for _, mode := range supportedModes(modePreloaded, "fork", "spawn") {
		servers := map[string]int{modePreloaded: 2, "fork": 1, "spawn": 0}[mode]
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			cmd, pids, received := startHelper(t, 0, mode)
			pids = append(pids, forkServersUnder(t, cmd.Process.Pid, servers)...)
			cmd.Process.Kill()
			elapsed, ok := waitAllExited(pids, 5*time.Second)
			if !ok {
				t.Fatal("executions outlived their node")
			}
			expectDeathReports(t, received)
			t.Logf("processes exited %s after SIGKILL", elapsed)
		})
	}
}

func TestFenceAndRevive(t *testing.T) { forEachMode(t, fenceAndRevive) }

func fenceAndRevive(t *testing.T, setMode func(*Config)) {
	for name, fence := range map[string]func(*Pool){
		"KillAll": func(p *Pool) { p.KillAll() },
		"KillAll while the supervisor is stopped": func(p *Pool) {
			syscall.Kill(p.supervision.supervisor.PID(), syscall.SIGSTOP)
			p.KillAll()
		},
		"supervisor killed": func(p *Pool) { p.supervision.supervisor.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEngine(t, setMode)
			// The supervisor's peer is unreachable. The supervisor keeps retrying, and that must
			// not block anything.
			e.pool.SetPeers([]supervisor.DeathReport{{Network: "tcp", Address: "127.0.0.1:1", Data: []byte("gone\n")}})
			file := filepath.Join(t.TempDir(), "pids")
			h := e.start(protocol.Job{Target: "spawn_children", Arguments: values(t, file)})
			pids := waitPids(t, file)
			fence(e.pool)
			if h.wait(t).summary() != "lost" {
				t.Errorf("got %q, want lost", h.summary())
			}
			if _, ok := waitAllExited(pids, 10*time.Second); !ok {
				t.Error("the execution was reported lost, but its processes are still alive")
			}
			refused := protocol.Result{}
			for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline) && refused.Error == nil; {
				if o := e.run("sleep", 0.05); o.endState == "refused" {
					refused = *o.res
				}
			}
			if refused.Error == nil || refused.Error.Message != ErrFenced.Error() {
				t.Errorf("Run after the fence: %+v", refused)
			}
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			defer cancel()
			if err := e.pool.Revive(ctx); err != nil {
				t.Fatal(err)
			}
			if h := e.run("echo", 1); h.summary() != "terminated 1" {
				t.Errorf("after Revive: %s", h.summary())
			}
		})
	}
}

// A deadline that is extended in time does not fire, even if the supervisor reads the extension
// late.
func TestLeaseIsRenewed(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	h := e.start(protocol.Job{Target: "sleep", Arguments: values(t, 0.6)})
	e.pool.AliveUntil(supervisor.Boottime() + int64(300*time.Millisecond))
	syscall.Kill(e.pool.supervision.supervisor.PID(), syscall.SIGSTOP)
	e.pool.AliveUntil(supervisor.Boottime() + int64(time.Hour))
	time.Sleep(400 * time.Millisecond)
	syscall.Kill(e.pool.supervision.supervisor.PID(), syscall.SIGCONT)
	if h.wait(t).summary() != "terminated null" {
		t.Errorf("got %q, want normal termination", h.summary())
	}
}

func TestStop(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	file := filepath.Join(t.TempDir(), "pids")
	h := e.start(protocol.Job{Target: "spawn_children", Arguments: values(t, file)})
	pids := waitPids(t, file)
	var all []*testHost
	for range 20 {
		all = append(all, e.start(protocol.Job{Target: "noop"}))
	}
	for range 2 {
		if err := e.pool.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	}
	if h.wait(t).summary() != "lost" {
		t.Error(h.summary())
	}
	for _, o := range all {
		if o.wait(t); o.endState != "lost" && o.res == nil {
			t.Error(o.summary())
		}
	}
	for _, pid := range pids {
		if running(pid) {
			t.Errorf("process %d is alive", pid)
		}
	}
	if err := e.pool.Run(protocol.Job{}, h); err != ErrStopped {
		t.Error(err)
	}
}
