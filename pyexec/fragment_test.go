package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
)

// holdingHost reads the files of a result only after the process has exited.
type holdingHost struct {
	scriptHost
	result protocol.Result
}

func (h *holdingHost) Log(level int, template *string, vs map[string]protocol.Value) {
	h.record("%s", *template)
	for _, v := range vs {
		h.record("%s", v.Path)
	}
}

func (h *holdingHost) Result(r protocol.Result) { h.result = r }

// Value files are removed after they have been read, and not before, wherever the adapter puts
// them. Other files are kept.
func TestValueFileCleanup(t *testing.T) {
	t.Parallel()
	python := os.Getenv("COFLUX_TEST_PYTHON")
	if python == "" {
		python = "python3"
	}
	adapter, err := filepath.Abs("testdata/file_adapter.py")
	if err != nil {
		t.Fatal(err)
	}
	e := newEngine(t, func(c *Config) { c.Adapter, c.Warm, c.Modules = []string{python, adapter}, 0, []string{"m"} })
	h := &holdingHost{scriptHost: scriptHost{ended: make(chan struct{})}}
	unrelated := filepath.Join(t.TempDir(), "unrelated")
	if err := e.pool.Run(protocol.Job{ExecutionID: "E:1:1", Module: "m", Target: "t", Arguments: values(t, unrelated)}, h); err != nil {
		t.Fatal(err)
	}
	e.pool.mu.Lock()
	x := e.pool.table.executions["E:1:1"] // nil if it has already ended
	e.pool.mu.Unlock()
	if <-h.ended; x != nil {
		<-x.exec.exited // the executor cleans up after it has reported the end
	}
	if h.result.Value == nil || h.result.Release == nil {
		t.Fatalf("%+v %q", h.result, h.lines)
	}
	fragment, ok := protocol.ParseFragment(h.result.Value.References[0])
	if !ok {
		t.Fatalf("%s", h.result.Value.References)
	}
	for _, path := range []string{h.result.Value.Path, fragment.Path} {
		if _, err := os.Stat(path); err != nil {
			t.Errorf("a result file was removed before it was read: %v", err)
		}
	}
	temp := strings.TrimSuffix(h.result.Value.Path, "_d")
	h.result.Release()
	h.result.Release()
	if leftover, _ := filepath.Glob(temp + "_*"); len(leftover) > 0 {
		t.Errorf("left behind: %v", leftover)
	}
	if !waitRemoved(fragment.Path) {
		t.Errorf("the working directory still has %s", fragment.Path)
	}
	if _, err := os.Stat(unrelated); err != nil {
		t.Errorf("a file that does not belong to the package was removed: %v", err)
	}
}

// The files of a value are removed as soon as it has been read, so that a long execution does not
// accumulate them in its temporary directory.
func TestValueFileCleanupWhileAdapterRuns(t *testing.T) {
	t.Parallel()
	e := &executor{pool: newServices(Config{Adapter: []string{"adapter"}}, workdir.Area{})}
	e.temp.Path = t.TempDir()
	for name, kept := range map[string]bool{"coflux_value": false, "report.csv": true} {
		path := filepath.Join(e.temp.Path, name)
		write(t, path, "1")
		e.removeValueFiles(protocol.Value{Type: "file", Path: path})
		if _, err := os.Stat(path); (err == nil) != kept {
			t.Errorf("%s: want kept = %t, got %v", name, kept, err)
		}
	}
}

// lateHost reads the items of a stream only after the process has exited.
type lateHost struct {
	scriptHost
	items   []protocol.Value
	release func()
}

func (h *lateHost) OpenStream(_ protocol.StreamRequest, _ protocol.Streams, reply func(protocol.StreamReply, error)) {
	reply(protocol.StreamReply{ID: "E:1_0", Head: -1}, nil)
}
func (h *lateHost) StreamItem(_ int, item protocol.StreamItem, _ func()) {
	h.items = append(h.items, item.Value)
}
func (h *lateHost) CloseStream(int, *protocol.Error) {}
func (h *lateHost) Result(r protocol.Result)         { r.Release() }
func (h *lateHost) ReleaseFiles(release func())      { h.release = release }

func TestFilesOutliveTheirProcessUntilReleased(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "late.py"), "import coflux\n@coflux.task(streams=coflux.Streams(buffer=None))\ndef items():\n    yield bytes(100_000)\n")
	e := newEngine(t, func(c *Config) { c.Warm, c.Modules, c.Path = 0, []string{"late"}, []string{dir} })
	h := &lateHost{scriptHost: scriptHost{ended: make(chan struct{})}}
	if err := e.pool.Run(protocol.Job{ExecutionID: "E:1:1", Module: "late", Target: "items"}, h); err != nil {
		t.Fatal(err)
	}
	e.pool.mu.Lock()
	x := e.pool.table.executions["E:1:1"] // nil if it has already ended
	e.pool.mu.Unlock()
	if <-h.ended; x != nil {
		<-x.exec.exited
	}
	if len(h.items) != 1 {
		t.Fatal(h.items, h.lines)
	}
	fragment, _ := protocol.ParseFragment(h.items[0].References[0])
	if _, err := os.Stat(fragment.Path); err != nil {
		t.Error(err)
	}
	if h.release(); !waitRemoved(fragment.Path) {
		t.Errorf("%s was left behind", fragment.Path)
	}
}
