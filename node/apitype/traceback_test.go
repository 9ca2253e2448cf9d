package apitype_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestFolded(t *testing.T) {
	t.Parallel()
	const userFile, libraryFile = "/shop/flows.py", "/venv/lib/python3.12/site-packages/x.py"
	for _, c := range []struct {
		files []string
		want  string
	}{
		{[]string{userFile, libraryFile, libraryFile, "x/parsers.pyx"}, "1 2-calls 4"},
		{[]string{userFile, libraryFile, libraryFile, libraryFile, libraryFile, "", userFile, libraryFile, libraryFile}, "1 3-calls 5 text 7 8 9"},
		{[]string{libraryFile, libraryFile, libraryFile}, "1 2 3"}, // an installed project
	} {
		failure := apitype.Failure{Type: "builtins.KeyError", Message: "'a'"}
		text := "text"
		for i, file := range c.files {
			failure.Frames = append(failure.Frames, apitype.Frame{File: file, Line: i + 1})
			if file == "" {
				failure.Frames[i].Code = &text
			}
		}
		abbreviator := strings.NewReplacer(`  File "`+userFile+`", line `, "", `  File "`+libraryFile+`", line `, "", `  File "x/parsers.pyx", line `, "", "  ... ", "", " calls inside libraries ...", "-calls", "\n", " ")
		if got, want := abbreviator.Replace(failure.Folded()), "Traceback (most recent call last): "+c.want+" KeyError: 'a'"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if strings.Contains(failure.Traceback(), "inside libraries") {
			t.Errorf("the full traceback is folded:\n%s", failure.Traceback())
		}
	}
}

func TestTracebackWithoutExceptionIsMessage(t *testing.T) {
	t.Parallel()
	if got := (&apitype.Failure{Type: "internal", Message: "there is no secret A"}).Traceback(); got != "there is no secret A" {
		t.Error(got)
	}
}
