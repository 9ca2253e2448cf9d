package deploy

import (
	"cmp"
	"fmt"
	"regexp"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// scriptSettings holds the settings in [tool.coflux] that apply to a single file, as they were
// written. Those that are nil have their defaults. The node that imports the file validates them.
type scriptSettings struct {
	Edition        any `toml:"edition"`
	ImportCalls    any `toml:"import-calls"`
	ReleaseWaiting any `toml:"release-waiting"`
}

// scriptDocument is a pyproject.toml, or the inline metadata of a script.
type scriptDocument struct {
	Tool struct{ Coflux scriptSettings }
}

var editionSetting = regexp.MustCompile(`(?ms)^\s*\[tool\.coflux\].*^\s*edition\s*=`)

// readScriptSettings returns the settings of a file in the project at root. With an edition, the
// file's inline metadata overrides the project's settings. Without one, it is ignored.
func readScriptSettings(file, root string) (s scriptSettings, err error) {
	text, err := decode.File(file)
	if err != nil {
		return s, err
	}
	var inline, enclosing scriptDocument
	meta, err := toml.Decode(string(resolve.ScriptMetadata(text)), &inline)
	if err != nil {
		return s, fmt.Errorf("read the inline metadata of %s: %w", file, err)
	}
	declared, _ := project.Load(root) // it is optional, and may be meant only for other tools
	projectFile := declared.File()
	if _, err := declared.Decode(&enclosing); err != nil && declared.Contains(editionSetting) {
		return s, fmt.Errorf("read %s: %w", projectFile, err)
	}
	own, inherited := inline.Tool.Coflux, enclosing.Tool.Coflux
	switch {
	case own.Edition != nil:
		s.Edition, err = project.ParseEdition(file, own.Edition)
	case inherited.Edition != nil:
		s.Edition, err = project.ParseEdition(projectFile, inherited.Edition)
	default:
		return settingsWithoutEdition(root), nil
	}
	for _, key := range meta.Undecoded() {
		if err == nil && len(key) == 3 && key[0] == "tool" && key[1] == "coflux" {
			err = fmt.Errorf("%s has an unknown setting %s in [tool.coflux]: valid settings for a script are edition, import-calls and release-waiting", file, key[2])
		}
	}
	s.ImportCalls, s.ReleaseWaiting = cmp.Or(own.ImportCalls, inherited.ImportCalls), cmp.Or(own.ReleaseWaiting, inherited.ReleaseWaiting)
	return s, err
}

// settingsWithoutEdition returns the settings that a file inherits from a project without an edition.
func settingsWithoutEdition(root string) (s scriptSettings) {
	settings, _ := project.Read(root) // the file does not depend on them
	if settings.ImportCalls != "" {
		s.ImportCalls = settings.ImportCalls
	}
	if settings.ReleaseWaiting {
		s.ReleaseWaiting = true
	}
	return s
}

// encode returns the pyproject.toml that is sent with the file.
func (s scriptSettings) encode() (string, error) {
	table, err := toml.Marshal(s)
	if s.Edition != nil { // each 'coflux run' means to run the file as it was then
		table = append(table, "queued-runs = \"keep\"\n"...)
	}
	return "[tool.coflux]\n" + string(table), err
}
