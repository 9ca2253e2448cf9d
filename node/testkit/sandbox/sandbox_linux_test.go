package sandbox

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	Enter()
	os.Exit(m.Run())
}

// The test only asks for the flags of each mount, so it is harmless if the sandbox is broken.
func TestSystemIsReadOnly(t *testing.T) {
	RequireRoot(t)
	for _, dir := range strings.Fields(". etc usr var/lib root dev sys proc/sys") {
		var info unix.Statfs_t
		if err := unix.Statfs("/"+dir, &info); err != nil || info.Flags&unix.ST_RDONLY == 0 {
			t.Errorf("/%s is not read-only (%v)", dir, err)
		}
	}
}

func TestOnlyLoopbackIsUp(t *testing.T) {
	RequireRoot(t)
	links, err := net.Interfaces()
	if err != nil || len(links) == 0 {
		t.Fatal(links, err)
	}
	for _, link := range links {
		if up := link.Flags&net.FlagUp != 0; up != (link.Name == "lo") {
			t.Errorf("%s has the flags %v", link.Name, link.Flags)
		}
	}
}

func TestNothingOutlivesTheSandbox(t *testing.T) {
	RequireRoot(t)
	dir := t.TempDir()
	// CombinedOutput would wait forever if the background process survived.
	const script = `mount -t tmpfs tmpfs "$0"; touch "$0/file"; ip link set lo mtu 1400; sleep infinity & exit 3`
	out, err := exec.Command(findScript(), "sh", "-ec", script, dir).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Fatalf("want exit status 3, got %v: %s", err, out)
	}
	if _, err := os.Stat(filepath.Join(dir, "file")); err == nil {
		t.Error("the mount is visible outside")
	}
	if link, err := net.InterfaceByName("lo"); err != nil || link.MTU == 1400 {
		t.Errorf("the link has changed outside: %v, %v", link, err)
	}
}

func TestTerminationEndsTheSandbox(t *testing.T) {
	RequireRoot(t)
	cmd := exec.Command(findScript(), "sh", "-c", "echo; sleep 60; echo survived")
	stdout, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	_, err = stdout.Read(make([]byte, 1))
	if err := errors.Join(err, cmd.Process.Signal(unix.SIGTERM)); err != nil {
		t.Fatal(err)
	}
	rest, _ := io.ReadAll(stdout)
	if err := cmd.Wait(); err == nil || len(rest) > 0 {
		t.Errorf("the command has continued: %q, %v", rest, err)
	}
}
