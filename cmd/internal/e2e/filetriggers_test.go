package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// watchModuleHeader returns the start of a module whose workflows append lines to the file "seen".
// DROP is an empty directory.
func (m *mesh) watchModuleHeader() (code, drop string) {
	drop = filepath.Join(m.dir, "drop")
	m.drop(".", "")
	return fmt.Sprintf(`import os
from dataclasses import dataclass
from pathlib import Path
from coflux import File, finished, new_files, task, workflow

DROP = %q

def note(*values):
    with open(%q, "a") as file:
        file.write(" ".join(map(str, values)) + "\n")
`, drop, filepath.Join(m.dir, "seen")), drop
}

// drop delivers a file with a fixed modification time. A name that ends with a dot creates a
// directory.
func (m *mesh) drop(name, text string) {
	m.t.Helper()
	path, tmp, modTime := filepath.Join(m.dir, "drop", name), filepath.Join(m.dir, "temporary"), time.Unix(1e9, 0)
	if strings.HasSuffix(name, ".") {
		m.must(os.MkdirAll(path, 0o700))
		return
	}
	m.must(os.WriteFile(tmp, []byte(text), 0o600))
	m.must(os.Chtimes(tmp, modTime, modTime))
	m.must(os.Rename(tmp, path))
}

func (m *mesh) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// awaitSeenLines waits until the lines that begin with prefix equal want, in order.
func (m *mesh) awaitSeenLines(prefix string, want ...string) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		text, _ := os.ReadFile(filepath.Join(m.dir, "seen"))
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
func (n *node) awaitTriggerInspect(trigger string, wants ...string) {
	n.m.t.Helper()
	await(n.m.t, waitTimeout, func() string {
		out := n.cli("triggers", "inspect", trigger)
		for _, text := range wants {
			if !strings.Contains(out.stdout, text) {
				return fmt.Sprintf("%q is missing from:\n%s%s", text, out.stdout, out.stderr)
			}
		}
		return ""
	})
}

func TestFileTriggers(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	code, drop := m.watchModuleHeader()
	m.write("office.py", code+`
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
		m.drop(dir+"/.", "")
	}
	var numbers []string
	for i := range 20 {
		numbers = append(numbers, strconv.Itoa(i))
		m.drop(fmt.Sprintf("ledger/%02d.csv", i), numbers[i])
	}
	for _, name := range []string{"a.csv", "a.bak", "Thumbs.db", "#recycle/old.csv"} {
		m.drop("nas/"+name, "1")
	}
	n := m.add("--repo", "office")
	m.ready()
	m.awaitSeenLines("ledger", numbers...)

	m.drop("inbox/balance.csv", "1")
	m.awaitSeenLines("inbox", "1")
	m.drop("inbox/balance.csv", "2")
	m.awaitSeenLines("inbox", "1", "2")
	m.drop("inbox/balance.csv", "x")
	n.awaitTriggerInspect("inbox", "completed", "Failed runs", "balance.csv  ValueError", "process it twice")
	failedRun := document[struct{ Runs []struct{ RunID string } }](n, "runs", "list", "--status", "failed", "label:file=balance.csv").Runs[0].RunID
	if o := n.cli("runs", "rerun", "--workflow", "inbox"); !strings.Contains(o.stderr, "process it twice") {
		t.Errorf("no warning before a bulk rerun: %s", o)
	}
	if o := n.cli("runs", "rerun", failedRun); !strings.Contains(o.stderr, "process it twice") {
		t.Errorf("no warning before a rerun: %s", o)
	}

	m.awaitSeenLines("nas", "nas/a.csv")
	n.awaitTriggerInspect("nas", "moved to a subfolder after their run: "+drop+"/nas/done/a.csv")
	m.drop("nas/b/a.csv", "1")
	m.awaitSeenLines("nas", "nas/a.csv", "nas/b/a.csv")
	m.awaitSeenLines("read", "nas/a.csv") // the origin is not part of the cache key
}

func TestTriggerRename(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	code, drop := m.watchModuleHeader()
	n := m.add()
	m.ready()
	project := t.TempDir()
	expectStderr := func(out output, wants ...string) {
		t.Helper()
		for _, text := range wants {
			if out.status != 0 || !strings.Contains(out.stderr, text) {
				t.Fatalf("status %d, and %q is missing from:\n%s", out.status, text, out.stderr)
			}
		}
	}
	deploy := func(function, arguments string, flags ...string) output {
		t.Helper()
		m.must(os.WriteFile(filepath.Join(project, "books.py"), fmt.Appendf(nil, `%s
@workflow(on=new_files(%s, rest=0, every=1))
def %s(path: Path):
    note("booked", %[3]q, path.name)

@workflow(on=finished("a"))
def after():
    pass
`, code, arguments, function), 0o600))
		return n.cli(append([]string{"deploy", project, "--name", "books"}, flags...)...)
	}
	const csv = `DROP + "/*.csv"`
	m.drop("1.csv", "")
	expectStderr(deploy("a", csv), "trigger added: books/a watches "+drop+"/*.csv")
	m.findWorkspace()
	m.awaitSeenLines("booked", "a 1.csv")

	expectStderr(deploy("b", csv, "--carry-over"), "trigger renamed: books/a to books/b", "books/after depends on books/a, which does not exist")
	m.drop("2.csv", "")
	m.awaitSeenLines("booked", "a 1.csv", "b 2.csv")
	expectStderr(n.cli("rollback", "books"), "trigger renamed: books/b to books/a")
	m.drop("3.CSV", "")
	expectStderr(deploy("a", csv+`, DROP + "/*.CSV", name="books", expect="0 8 * * *"`), "trigger changed: books/a", "including old ones", "no alert on 'missed'")
	m.awaitSeenLines("booked", "a 1.csv", "b 2.csv", "a 3.CSV")

	n.cli("triggers", "pause", "books") // "books" is the trigger's name= argument
	expectStderr(deploy("c", csv+`, name="books"`), "trigger renamed: books/a to books/c, with its state (paused)")
	expectStderr(deploy("d", `DROP + "/1.csv", DROP + "/0*"`), "warning: trigger books/d appears to be books/c", "no longer be paused", "trigger removed: books/c")
	m.awaitSeenLines("booked", "a 1.csv", "b 2.csv", "a 3.CSV", "d 1.csv")
}

// On each node in turn, the share is replaced by an empty mount point, so that the test covers the
// node that would poll.
func TestUnmountedShare(t *testing.T) {
	t.Parallel()
	slow(t)
	if exec.Command("unshare", "--mount", "true").Run() != nil {
		t.Skip("needs mount namespaces")
	}
	m := newMesh(t)
	code, drop := m.watchModuleHeader()
	m.write("shares.py", code+`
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
	m.drop("below/.", "")
	m.drop("existing", "")
	wrapper := filepath.Join(m.dir, "private-mounts")
	m.must(os.WriteFile(wrapper, fmt.Appendf(nil, "#!/bin/sh\nexec unshare --mount %q \"$@\"\n", m.program), 0o700))
	m.program = wrapper
	for range 3 {
		m.add("--repo", "shares", "--pause-schedules")
	}
	m.ready()
	files := 0
	for i, unmountedNode := range m.nodes {
		runInNamespace := func(args ...string) {
			t.Helper()
			if out, err := exec.Command("nsenter", append([]string{"--mount", "--target", strconv.Itoa(unmountedNode.cmd.Process.Pid)}, args...)...).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		runInNamespace("mount", "-t", "tmpfs", "none", drop)
		if i == 0 {
			unmountedNode.cli("triggers", "resume", "load", "load_copy")
		}
		unmountedNode.awaitTriggerInspect("load", "the nodes see different folders: "+unmountedNode.name+" does not see")
		for _, dir := range []string{"", "below/", "", "below/"} {
			files++
			m.drop(dir+strconv.Itoa(files), "")
		}
		await(t, waitTimeout, func() string {
			list, err := unmountedNode.client.Runs(t.Context(), m.workspace, client.RunQuery{Limit: 100})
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
