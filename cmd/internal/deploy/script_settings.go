package deploy

import (
	"cmp"
	"fmt"
	"os"
	"regexp"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// scriptSettings holds the settings in [tool.coflux] that apply to a single file, as they were
// written. Those that are nil have their defaults. The node that imports the file validates them.
type scriptSettings struct {
	ImportCalls    any `toml:"import-calls"`
	ReleaseWaiting any `toml:"release-waiting"`
}

// scriptDocument is a pyproject.toml, or the inline metadata of a script.
type scriptDocument struct {
	Tool struct{ Coflux scriptSettings }
}

var scriptSetting = regexp.MustCompile(`(?ms)^\s*\[tool\.coflux\].*^\s*(import-calls|release-waiting)\s*=`)

// readScriptSettings returns the settings of a file in the project at root. The file's inline
// metadata overrides the project's settings.
func readScriptSettings(file, root string) (s scriptSettings, err error) {
	source, err := os.ReadFile(file)
	if err != nil {
		return s, err
	}
	text := decode.Value(decode.TextOrRaw(source))
	var inline, enclosing scriptDocument
	meta, err := toml.Decode(string(resolve.ScriptMetadata(text)), &inline)
	if err != nil {
		return s, fmt.Errorf("read the inline metadata of %s: %w", file, err)
	}
	declared, _ := project.Load(root) // it is optional, and may be meant only for other tools
	projectFile := declared.File()
	if _, err := declared.Decode(&enclosing); err != nil && declared.Contains(scriptSetting) {
		return s, fmt.Errorf("read %s: %w", projectFile, err)
	}
	own, inherited := inline.Tool.Coflux, enclosing.Tool.Coflux
	for _, key := range meta.Undecoded() {
		if err == nil && len(key) == 3 && key[0] == "tool" && key[1] == "coflux" {
			const valid = "remove it. Valid settings for a script are import-calls and release-waiting"
			err = fmt.Errorf("%s has an unknown setting %s in [tool.coflux]: %s", file, key[2], valid)
		}
	}
	s.ImportCalls, s.ReleaseWaiting = cmp.Or(own.ImportCalls, inherited.ImportCalls), cmp.Or(own.ReleaseWaiting, inherited.ReleaseWaiting)
	return s, err
}

// encode returns the pyproject.toml that is sent with the file.
func (s scriptSettings) encode() (string, error) {
	table, err := toml.Marshal(s)
	// Each 'coflux run' means to run the file as it was then.
	return "[tool.coflux]\n" + string(table) + "queued-runs = \"keep\"\n", err
}
