package pyexec

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// maxManifest is the maximum size of the output of discover.
const maxManifest = 64 << 20

// manifest is the output of discover. All fields except Targets are extensions added by our SDK.
type manifest struct {
	Targets []protocol.Target `json:"targets"`
	Errors  []struct {
		Module    string `json:"module"`
		Type      string `json:"type"`
		Message   string `json:"message"`
		Hint      string `json:"hint"` // a human-readable suggestion
		Traceback string `json:"traceback"`
	} `json:"errors"`
	Stubs       []protocol.Stub `json:"stubs"`
	Files       []string        `json:"files"`
	Refused     []string        `json:"refused"`
	Warnings    []string        `json:"warnings"`
	Undecorated []string        `json:"plain"`
}

// discoveredModule is the result of discovering one module.
type discoveredModule struct {
	name        string
	startedAt   time.Time
	snapshot    string
	digest      string
	filesDigest string // see Module.Files
	sources     []importedFile
	manifest    manifest
	reason      string // why the import failed, in whole or in part
	trace       string
}

// parseManifest decodes the manifest that the process printed.
func (f *discoveredModule) parseManifest(out []byte, errText string) {
	if len(out) == 0 {
		f.reason, f.trace = "the importing process exited with status 0 before the import was complete: the code may be calling os._exit", errText
		return
	}
	if err := json.Unmarshal(out, &f.manifest); err != nil {
		f.reason = fmt.Sprintf("failed to parse discovery output: %v", err)
		return
	}
	if len(f.manifest.Errors) > 0 {
		e := f.manifest.Errors[0]
		f.reason = fmt.Sprintf("%s: %s", strings.TrimPrefix(e.Type, "builtins."), e.Message)
		if file, line := lastUserLine(e.Traceback); line > 0 && !strings.HasSuffix(e.Type, "SyntaxError") { // a SyntaxError's message already names the line
			f.reason += fmt.Sprintf(" (%s, line %d)", file, line)
		}
		if e.Hint != "" {
			f.reason += ". " + e.Hint
		}
		if e.Module != f.name {
			f.reason = e.Module + ": " + f.reason
		}
		f.trace = e.Traceback
		if output := importOutput(errText); output != "" {
			f.trace = strings.TrimRight(f.trace, "\n") + "\n\nOutput during import:\n" + output + "\n"
			if strings.HasSuffix(e.Type, "SystemExit") { // programs print the reason before they exit
				f.reason += ": " + lastLine(output)
			}
		}
		return
	}
	if len(f.manifest.Targets) == 0 && strings.Contains(errText, "Failed to import module") {
		f.reason = lastLine(errText)
	}
}

// importOutput returns what modules printed while they were imported.
func importOutput(errText string) string {
	var lines []string
	for line := range strings.Lines(errText) {
		if !strings.HasPrefix(line, "Warning: Failed to import module ") {
			lines = append(lines, line)
		}
	}
	return strings.TrimSpace(strings.Join(lines, ""))
}

// validateTargets removes all targets of each module that has a target rejected by validate.
func (f *discoveredModule) validateTargets(validate func(protocol.Target) error) {
	if validate == nil {
		return
	}
	invalidModules := map[string]bool{}
	for _, t := range f.manifest.Targets {
		if err := validate(t); err != nil {
			invalidModules[t.Module] = true
			f.reason = cmp.Or(f.reason, fmt.Sprintf("%s/%s: %v", t.Module, t.Name, err))
		}
	}
	f.manifest.Targets = slices.DeleteFunc(f.manifest.Targets, func(t protocol.Target) bool { return invalidModules[t.Module] })
}

// computeDigest returns a digest of a module's code and targets. It covers the sources in the
// snapshot, and the index, which includes the file timestamps.
func (f *discoveredModule) computeDigest() string {
	if f.snapshot == "" {
		return ""
	}
	sum := sha256.New()
	entries, err := os.ReadDir(f.snapshot)
	if err != nil {
		return ""
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".code") || e.Name() == "seeds.json" {
			continue // derived from the source, but may differ each time
		}
		b, err := os.ReadFile(filepath.Join(f.snapshot, e.Name()))
		if err != nil {
			return ""
		}
		fmt.Fprintf(sum, "%s %d\n%s", e.Name(), len(b), b)
	}
	if err := json.NewEncoder(sum).Encode(f.manifest.Targets); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// computeFilesDigest returns the digest for Module.Files, or "" if it is unknown.
func (f *discoveredModule) computeFilesDigest() string {
	var index struct {
		Modules map[string][]json.RawMessage `json:"modules"` // see _code/_snapshot.py
	}
	raw, err := os.ReadFile(filepath.Join(f.snapshot, "index.json"))
	if f.snapshot == "" || err != nil || json.Unmarshal(raw, &index) != nil {
		return ""
	}
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(index.Modules)) {
		entry := index.Modules[name]
		if len(entry) < 3 {
			return ""
		}
		source, err := os.ReadFile(filepath.Join(f.snapshot, string(entry[2])+".py"))
		if err != nil {
			return ""
		}
		fmt.Fprintf(sum, "%s %s %d\n%s", name, entry[1], len(source), source)
	}
	return hex.EncodeToString(sum.Sum(nil)[:6])
}

// lastUserLine returns the last location in the user's own code in a traceback. line is 0 if there
// is none.
func lastUserLine(traceback string) (file string, line int) {
	for _, f := range slices.Backward(protocol.ParseTraceback(traceback)) {
		if f.Line > 0 && !strings.HasPrefix(f.File, "<") && !libraryFile.MatchString(f.File) {
			return f.File, f.Line
		}
	}
	return "", 0
}

// libraryFile matches the files of installed packages, of Python's standard library and of this
// package.
var libraryFile = regexp.MustCompile(`/(site|dist)-packages/|/lib/python3[.0-9]*/|/coflux/(_[a-z_]+/)*_[a-z_]+\.py$`)

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
