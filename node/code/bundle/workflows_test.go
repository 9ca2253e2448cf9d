package bundle

import (
	"slices"
	"strings"
	"testing"
)

// Each way to obtain the decorator is combined with each way to apply it, and to save the file.
func TestWorkflowFiles(t *testing.T) {
	t.Parallel()
	imports := []struct{ common, header, name string }{
		{"from coflux import workflow", "from common import workflow", "workflow"},
		{"from coflux import workflow", "from common import *", "workflow"},
		{"import coflux", "import common", "common.coflux.workflow"},
		{"from coflux import workflow as flow", "from common import (\n    flow as job,\n)", "job"},
		{"import coflux\nflow = coflux.workflow", "import common as c", "c.flow"},
		{"import coflux\nflow = functools.partial(coflux.workflow, retries=3)", "from common import flow", "flow"},
		{"import coflux\nnightly = coflux.workflow(\n    schedule='0 6 * * *')", "from common import nightly", "nightly"},
		{"import coflux\ndef job(\n    fn,\n):\n    '''Doc.'''\n\n    return coflux.workflow(fn)", "from common import job", "job"},
		{"import coflux\ndef job(fn):\n    @coflux.workflow\n    def run(): fn()\n    return run", "from common import job", "job"},
	}
	uses := map[string]bool{
		"@NAME\ndef f(): pass":                      true,
		"@NAME(retries=1)  # retried\ndef f(): ...": true,
		"@NAME  # a comment\ndef f(): pass":         true,
		"if ON:\n    @NAME()\n    def f(): pass":    true,
		"report = NAME(build)":                      true,
		"NAME(retries=1)(build)":                    true,
		"# @NAME\ndef f(): pass":                    false,
		"'''\n@NAME\n'''":                           false,
		"@NAME.defn\nclass Other: pass":             false,
		"def approve(workflow): workflow.save()":    false,
	}
	for _, i := range imports {
		for use, want := range uses {
			for _, newline := range []string{"\n", "\r\n"} {
				source := "\ufeff" + strings.ReplaceAll(i.header+"\n"+strings.ReplaceAll(use, "NAME", i.name), "\n", newline)
				dir := project(t, map[string]string{"common.py": i.common, "m.py": source})
				if got := slices.Contains(WorkflowFiles(dir, []string{"common.py", "m.py"}), "m.py"); got != want {
					t.Errorf("got %t for %q with %q", got, source, i.common)
				}
			}
		}
	}
}

func TestLeftOut(t *testing.T) {
	t.Parallel()
	b, err := Pack(project(t, map[string]string{".gitignore": "instance/\n*.ini", "app/main.py": "", "app/db.ini": "", ".env": "",
		"instance/config.py": "", "instance/deep/data": "", ".venv/pyvenv.cfg": "", "app/__pycache__/main.pyc": ""}), Options{})
	if want := []string{".env", "instance/config.py", "app/db.ini"}; err != nil || !slices.Equal(b.LeftOut(), want) {
		t.Errorf("%v %v, want %v", b.LeftOut(), err, want)
	}
}
