package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

const debuggedModule = `from coflux import Prompt, task, workflow

@task(retries=3)
def double(n):
    breakpoint()
    return 2 * n

@workflow(durable=True)
def ask(n):
    breakpoint()
    doubled = double(n)
    return [doubled, Prompt("Keep it?", bool)()]

@workflow
def plain(n):
    return double(n)
`

func TestBreakpointUnderDevRun(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		target string
		dialog []string // alternately what is expected and what is typed
		status int
	}{
		"step into another process": {"ask", []string{
			"ask()", "until 12\n", "double()", "print('n is', n)\n", "n is 21", "!n = 4\n", "(Pdb) ", "return\n", "--Return--", "next\n",
			"-> return [doubled", "p doubled * 100\n", "800", "continue\n", "Your answer", "", // the question's read discards earlier input
		}, -1},
		"continue": {"plain", []string{"(Pdb) ", "c\n", "Result: 42", ""}, 0},
		"quit":     {"plain", []string{"(Pdb) ", "q\n", "interrupted", ""}, 1},
		"Ctrl-D":   {"plain", []string{"(Pdb) ", "\x04", "interrupted", ""}, 1},
		"Ctrl-C":   {"plain", []string{"(Pdb) ", "\x03", "interrupted", ""}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command("coflux", "dev", "--run", "flows/"+tt.target, "21")
			cmd.Dir = t.TempDir()
			if err := os.WriteFile(filepath.Join(cmd.Dir, "flows.py"), []byte(debuggedModule), 0o600); err != nil {
				t.Fatal(err)
			}
			term := startOnTerminal(t, cmd)
			for i := 0; i < len(tt.dialog); i += 2 {
				term.expect(t, tt.dialog[i])
				term.send(t, tt.dialog[i+1])
			}
			if tt.status < 0 {
				term.repeatUntil(t, "yes\n", "(Pdb) ") // the final replay stops at the breakpoint too
				term.repeatUntil(t, "continue\n", "Result: ")
				term.expect(t, "Result: [8, true]")
			}
			if <-term.ended; cmd.ProcessState.ExitCode() != max(tt.status, 0) {
				t.Errorf("%v:\n%s", cmd.ProcessState, term.output.String())
			}
		})
	}
}

// pseudoTerminal is the terminal of a command.
type pseudoTerminal struct {
	master *os.File
	output clitest.LockedBuffer
	seen   int           // how much of output expect has consumed
	ended  chan struct{} // closed when the command has exited and all output has been read
}

func startOnTerminal(t *testing.T, cmd *exec.Cmd) *pseudoTerminal {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudoterminal: %v", err)
	}
	number, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer slave.Close()
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.Env = append(os.Environ(), "NO_COLOR=1", "PYTHONBREAKPOINT=", "HOME="+t.TempDir(), "GORACE=atexit_sleep_ms=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	term := &pseudoTerminal{master: master, ended: make(chan struct{})}
	go func() {
		defer close(term.ended)
		_, _ = io.Copy(&term.output, master)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-term.ended
		_ = master.Close()
	})
	return term
}

func (p *pseudoTerminal) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// expect waits until the command prints text.
func (p *pseudoTerminal) expect(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		ended := p.hasEnded()
		if i := strings.Index(p.output.String()[p.seen:], text); i >= 0 {
			p.seen += i + len(text)
			return
		}
		if ended || time.Now().After(deadline) {
			t.Fatalf("%q is missing from:\n%s", text, p.output.String())
		}
	}
}

// repeatUntil types a line until the command has printed text, because a read may discard earlier input.
func (p *pseudoTerminal) repeatUntil(t *testing.T, line, text string) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		ended := p.hasEnded()
		if strings.Contains(p.output.String()[p.seen:], text) {
			return
		}
		if ended || time.Now().After(deadline) {
			t.Fatalf("%q is missing from:\n%s", text, p.output.String())
		}
		p.send(t, line)
	}
}

func (p *pseudoTerminal) send(t *testing.T, text string) {
	t.Helper()
	if _, err := p.master.WriteString(text); err != nil {
		t.Log(err) // the command has exited
	}
}
