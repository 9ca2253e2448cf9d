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
)

// maxManifest bounds what discover may print.
const maxManifest = 64 << 20

// manifest is what discover prints; all but the targets are our SDK's addition.
type manifest struct {
	Targets []Target `json:"targets"`
	Errors  []struct {
		Module    string `json:"module"`
		Type      string `json:"type"`
		Message   string `json:"message"`
		Hint      string `json:"hint"` // a sentence
		Traceback string `json:"traceback"`
	} `json:"errors"`
	Files   []string `json:"files"`
	Refused []string `json:"refused"`
	Plain   []string `json:"plain"`
}

// found is what the discovery of one module has given.
type found struct {
	name     string
	snapshot string
	digest   string
	content  string // see Module.Files
	sources  []importedFile
	manifest manifest
	why      string // it cannot be imported, or not all of it
	trace    string
}

// read decodes the manifest that the process has printed.
func (f *found) read(out []byte, errText string) {
	if len(out) == 0 {
		f.why, f.trace = "the process that imported it ended with status 0 before the import was complete: something in the code may call os._exit", errText
		return
	}
	if err := json.Unmarshal(out, &f.manifest); err != nil {
		f.why = fmt.Sprintf("failed to parse discovery output: %v", err)
		return
	}
	if len(f.manifest.Errors) > 0 {
		e := f.manifest.Errors[0]
		f.why = fmt.Sprintf("%s: %s", strings.TrimPrefix(e.Type, "builtins."), e.Message)
		if file, line := ownLine(e.Traceback); line > 0 && !strings.HasSuffix(e.Type, "SyntaxError") { // the text of a SyntaxError names the line
			f.why += fmt.Sprintf(" (%s, line %d)", file, line)
		}
		if e.Hint != "" {
			f.why += ". " + e.Hint
		}
		if e.Module != f.name {
			f.why = e.Module + ": " + f.why
		}
		f.trace = e.Traceback
		if said := printed(errText); said != "" {
			f.trace = strings.TrimRight(f.trace, "\n") + "\n\nThe import has printed:\n" + said + "\n"
			if strings.HasSuffix(e.Type, "SystemExit") { // programs say before it why they end
				f.why += ": " + lastLine(said)
			}
		}
		return
	}
	if len(f.manifest.Targets) == 0 && strings.Contains(errText, "Failed to import module") {
		f.why = lastLine(errText)
	}
}

// printed is what modules have printed while they were imported.
func printed(errText string) string {
	var kept []string
	for line := range strings.Lines(errText) {
		if !strings.HasPrefix(line, "Warning: Failed to import module ") {
			kept = append(kept, line)
		}
	}
	return strings.TrimSpace(strings.Join(kept, ""))
}

// check leaves out the modules of targets that are refused.
func (f *found) check(refuses func(Target) error) {
	if refuses == nil {
		return
	}
	bad := map[string]bool{}
	for _, t := range f.manifest.Targets {
		if err := refuses(t); err != nil {
			bad[t.Module] = true
			f.why = cmp.Or(f.why, fmt.Sprintf("%s/%s: %v", t.Module, t.Name, err))
		}
	}
	f.manifest.Targets = slices.DeleteFunc(f.manifest.Targets, func(t Target) bool { return bad[t.Module] })
}

// sum is a digest of the code of a module and of what it offers. It covers the sources in the snapshot, and the index with the times of the files.
func (f *found) sum() string {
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
			continue // these are made of the source, but may differ each time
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

// files is the digest for Module.Files, "" if it is not known.
func (f *found) files() string {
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

// ownLine gives the last line of the user's own code in a traceback, 0 if there is none.
func ownLine(traceback string) (file string, line int) {
	for _, f := range slices.Backward(parseTraceback(traceback)) {
		if f.Line > 0 && !strings.HasPrefix(f.File, "<") && !notOwn.MatchString(f.File) {
			return f.File, f.Line
		}
	}
	return "", 0
}

// notOwn matches the files of installed packages, of Python's own library and of this package.
var notOwn = regexp.MustCompile(`/(site|dist)-packages/|/lib/python3[.0-9]*/|/coflux/(_[a-z]+/)?_[a-z_]+\.py$`)

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
