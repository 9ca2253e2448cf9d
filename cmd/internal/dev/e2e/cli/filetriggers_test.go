//go:build e2e

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

// watchModuleHeader returns the start of a module whose workflows append lines to the file "seen".
// DROP is an empty directory.
func watchModuleHeader(m *e2e.Mesh) (code, drop string) {
	drop = filepath.Join(m.Dir, "drop")
	dropFile(m, ".", "")
	return fmt.Sprintf(`import os
from dataclasses import dataclass
from pathlib import Path
from coflux import File, finished, new_files, task, workflow

DROP = %q

def note(*values):
    with open(%q, "a") as file:
        file.write(" ".join(map(str, values)) + "\n")
`, drop, filepath.Join(m.Dir, "seen")), drop
}

// dropFile delivers a file with a fixed modification time. A name that ends with a dot creates a
// directory.
func dropFile(m *e2e.Mesh, name, text string) {
	m.T.Helper()
	path, tmp, modTime := filepath.Join(m.Dir, "drop", name), filepath.Join(m.Dir, "temporary"), time.Unix(1e9, 0)
	if strings.HasSuffix(name, ".") {
		m.Must(os.MkdirAll(path, 0o700))
		return
	}
	m.Must(os.WriteFile(tmp, []byte(text), 0o600))
	m.Must(os.Chtimes(tmp, modTime, modTime))
	m.Must(os.Rename(tmp, path))
}

// awaitSeenLines waits until the lines that begin with prefix equal want, in order.
func awaitSeenLines(m *e2e.Mesh, prefix string, want ...string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		text, _ := os.ReadFile(filepath.Join(m.Dir, "seen"))
		var got []string
		for line := range strings.Lines(string(text)) {
			if rest, ok := strings.CutPrefix(strings.TrimSpace(line), prefix+" "); ok {
				got = append(got, rest)
			}
		}
		if strings.Join(got, "|") != strings.Join(want, "|") {
			return fmt.Sprintf("%s: %q, want %q", prefix, got, want)
		}
		return ""
	})
}

// awaitTriggerInspect waits until the output of 'coflux triggers inspect' contains all the strings.
func awaitTriggerInspect(n *e2e.Node, trigger string, wants ...string) {
	n.Mesh.T.Helper()
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		out := n.CLI("triggers", "inspect", trigger)
		for _, text := range wants {
			if !strings.Contains(out.Stdout, text) {
				return fmt.Sprintf("%q is missing from:\n%s%s", text, out.Stdout, out.Stderr)
			}
		}
		return ""
	})
}

func TestFileTriggers(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	code, drop := watchModuleHeader(m)
	m.Write("office.py", code+`
@workflow(on=new_files(DROP + "/inbox/*.csv", rest=0, every=1))
def inbox(path: Path):
    text = path.read_text()
    path.unlink()
    note("inbox", int(text))

@workflow(on=new_files(DROP + "/ledger/*.csv", rest=0, every=1), concurrency={"ledger": 1})
def ledger(path: Path):
    note("ledger", path.read_text())

@dataclass
class Order:
    scan: File

@task(cache=True)
def read(files: list[File]):
    note("read", files[0].origin.relative_to(DROP))

@task(memo=True)
def confirm(order: Order):
    return order.scan.origin

@workflow(on=new_files(DROP + "/nas/**", rest=0, every=1, exclude="*.bak"))
def nas(file: File):
    read([file])
    assert confirm(Order(file)) == file.origin
    (file.origin.parent / "done").mkdir(exist_ok=True)
    file.origin.rename(file.origin.parent / "done" / file.name)
    note("nas", file.origin.relative_to(DROP))
`)
	for _, dir := range []string{"inbox", "ledger", "nas/#recycle", "nas/b"} {
		dropFile(m, dir+"/.", "")
	}
	var numbers []string
	for i := range 20 {
		numbers = append(numbers, strconv.Itoa(i))
		dropFile(m, fmt.Sprintf("ledger/%02d.csv", i), numbers[i])
	}
	for _, name := range []string{"a.csv", "a.bak", "Thumbs.db", "#recycle/old.csv"} {
		dropFile(m, "nas/"+name, "1")
	}
	n := m.Add("--repo", "office")
	m.Ready()
	awaitSeenLines(m, "ledger", numbers...)

	dropFile(m, "inbox/balance.csv", "1")
	awaitSeenLines(m, "inbox", "1")
	dropFile(m, "inbox/balance.csv", "2")
	awaitSeenLines(m, "inbox", "1", "2")
	dropFile(m, "inbox/balance.csv", "x")
	awaitTriggerInspect(n, "inbox", "completed", "Failed runs", "balance.csv  ValueError", "process it twice")
	failedRun := e2e.Document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--status", "failed", "label:file=balance.csv").Runs[0].RunID
	if o := n.CLI("runs", "rerun", "--workflow", "inbox"); !strings.Contains(o.Stderr, "process it twice") {
		t.Errorf("no warning before a bulk rerun: %s", o)
	}
	if o := n.CLI("runs", "rerun", failedRun); !strings.Contains(o.Stderr, "process it twice") {
		t.Errorf("no warning before a rerun: %s", o)
	}

	awaitSeenLines(m, "nas", "nas/a.csv")
	awaitTriggerInspect(n, "nas", "moved to a subfolder after their run: "+drop+"/nas/done/a.csv")
	dropFile(m, "nas/b/a.csv", "1")
	awaitSeenLines(m, "nas", "nas/a.csv", "nas/b/a.csv")
	awaitSeenLines(m, "read", "nas/a.csv") // the origin is not part of the cache key
}

func TestTriggerRename(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	code, drop := watchModuleHeader(m)
	n := m.Add()
	m.Ready()
	project := t.TempDir()
	expectStderr := func(out e2e.Output, wants ...string) {
		t.Helper()
		for _, text := range wants {
			if out.Status != 0 || !strings.Contains(out.Stderr, text) {
				t.Fatalf("status %d, and %q is missing from:\n%s", out.Status, text, out.Stderr)
			}
		}
	}
	deploy := func(function, arguments string, flags ...string) e2e.Output {
		t.Helper()
		m.Must(os.WriteFile(filepath.Join(project, "books.py"), fmt.Appendf(nil, `%s
@workflow(on=new_files(%s, rest=0, every=1))
def %s(path: Path):
    note("booked", %[3]q, path.name)

@workflow(on=finished("a"))
def after():
    pass
`, code, arguments, function), 0o600))
		return n.CLI(append([]string{"deploy", project, "--name", "books"}, flags...)...)
	}
	const csv = `DROP + "/*.csv"`
	dropFile(m, "1.csv", "")
	expectStderr(deploy("a", csv), "trigger added: books/a watches "+drop+"/*.csv")
	m.FindWorkspace()
	awaitSeenLines(m, "booked", "a 1.csv")

	expectStderr(
		deploy("b", csv),
		"trigger renamed: books/a to books/b",
		"books/after depends on books/a, which does not exist",
	)
	dropFile(m, "2.csv", "")
	awaitSeenLines(m, "booked", "a 1.csv", "b 2.csv")
	expectStderr(n.CLI("rollback", "books"), "trigger renamed: books/b to books/a")
	dropFile(m, "3.CSV", "")
	expectStderr(deploy("a", csv+`, DROP + "/*.CSV", name="books", expect="0 8 * * *"`), "trigger changed: books/a", "including old ones", "no alert on 'missed'")
	awaitSeenLines(m, "booked", "a 1.csv", "b 2.csv", "a 3.CSV")

	n.CLI("triggers", "pause", "books") // "books" is the trigger's name= argument
	expectStderr(deploy("c", csv+`, name="books"`), "trigger renamed: books/a to books/c, with its state (paused)")
	expectStderr(
		deploy("d", `DROP + "/1.csv", DROP + "/0*"`),
		"trigger renamed: books/c to books/d, with its state (paused)",
	)
}

// On each node in turn, the share is replaced by an empty mount point, so that the test covers the
// node that would poll.
func TestUnmountedShare(t *testing.T) {
	t.Parallel()
	sandbox.RequireRoot(t)
	m := e2e.NewMesh(t)
	code, drop := watchModuleHeader(m)
	m.Write("shares.py", code+`
@task
def size(path: Path):
    return path.stat().st_size

@workflow(on=new_files(DROP, rest=0, every=1, existing=False))
def load(path: Path):
    return [size(path) for _ in range(3)]

@task
def original_size(file: File):
    return file.origin.stat().st_size

@workflow(on=new_files(DROP + "/below", rest=0, every=1))
def load_copy(file: File):
    return [original_size(file) for _ in range(3)]
`)
	dropFile(m, "below/.", "")
	dropFile(m, "existing", "")
	wrapper := filepath.Join(m.Dir, "private-mounts")
	m.Must(os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\nexec unshare --mount %q \"$@\"\n", m.Program), 0o700))
	m.Program = wrapper
	for range 3 {
		m.Add("--repo", "shares", "--pause-schedules")
	}
	m.Ready()
	files := 0
	for i, unmountedNode := range m.Nodes {
		runInNamespace := func(args ...string) {
			t.Helper()
			if out, err := exec.Command("nsenter", append([]string{"--mount", "--target", strconv.Itoa(unmountedNode.Cmd.Process.Pid)}, args...)...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		runInNamespace("mount", "-t", "tmpfs", "none", drop)
		if i == 0 {
			unmountedNode.CLI("triggers", "resume", "load", "load_copy")
		}
		awaitTriggerInspect(unmountedNode, "load", "the nodes see different folders: "+unmountedNode.Name+" does not see")
		for _, dir := range []string{"", "below/", "", "below/"} {
			files++
			dropFile(m, dir+strconv.Itoa(files), "")
		}
		e2e.Await(t, e2e.WaitTimeout, func() string {
			list, err := unmountedNode.Client.Runs(t.Context(), m.Workspace, client.RunQuery{Limit: 100})
			completed := 0
			for _, run := range list.Value.Runs {
				if run.Status == "failed" {
					t.Fatalf("the run for %s failed: %s", run.Arguments, run.Error)
				} else if run.Status == "completed" {
					completed++
				}
			}
			if completed != files || len(list.Value.Runs) != files {
				return fmt.Sprintf("%d of %d runs have completed, want %d: %v", completed, len(list.Value.Runs), files, err)
			}
			return ""
		})
		runInNamespace("umount", drop)
	}
}
