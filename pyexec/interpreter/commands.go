package interpreter

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// commandTemplate is both a shell script and a Python program, because a shebang line can neither be
// long nor set a variable. It restores the search path if the caller has replaced the environment.
const commandTemplate = `#!/bin/sh
""":"
own=%s
case ":$PYTHONPATH:" in *":$own:"*) ;; *) export PYTHONPATH="$own${PYTHONPATH:+:$PYTHONPATH}" ;; esac
exec %s "$0" "$@"
"""
import sys
%sfrom %s import %s
if __name__ == "__main__":
    sys.exit(%s())
`

// entryPoint matches "module:object.attribute", which may be followed by extras.
var entryPoint = regexp.MustCompile(`^\s*([\pL\pN_.]+)\s*:\s*(([\pL\pN_]+)[\pL\pN_.]*)\s*(?:\[.*\])?\s*$`)

// WriteCommands writes the console scripts of the project on a module search path into dir. They run
// with that path and the given interpreter. It reports whether the project has any.
func WriteCommands(dir, python string, path []string) (bool, error) {
	var layout struct{ Commands, Packages map[string]string }
	var file string
	for _, entry := range path {
		file = filepath.Join(entry, project.LayoutFile)
		if text, err := os.ReadFile(file); err == nil {
			_ = json.Unmarshal(text, &layout) // Python reports an invalid one
			break
		}
	}
	if len(layout.Commands) == 0 {
		return false, nil
	}
	setup := ""
	if len(layout.Packages) > 0 {
		setup = "from coflux._code import _layout\n_layout.install(" + strconv.Quote(file) + ")\n"
	}
	searchPath := escape.ShellQuote(strings.Join(path, string(os.PathListSeparator)))
	err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)) // another user may have to read it
	for name, target := range layout.Commands {
		parts := entryPoint.FindStringSubmatch(target)
		if parts == nil || name != filepath.Base(name) || !filepath.IsLocal(name) {
			continue // no installer accepts it either
		}
		script := fmt.Sprintf(commandTemplate, searchPath, escape.ShellQuote(python), setup, parts[1], parts[3], parts[2])
		err = errors.Join(err, atomicfile.Write(filepath.Join(dir, name), []byte(script), atomicfile.Options{Perm: 0o755, IgnoreUmask: true}))
	}
	if err != nil {
		return false, fmt.Errorf("cannot write the project's console scripts: %w", err)
	}
	return true, nil
}
