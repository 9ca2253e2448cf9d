package bundle

import (
	"bytes"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	importsCoflux    = regexp.MustCompile(`(?m)^\s*(from\s+coflux(\.\w+)*\s+import|import\s+(\w[\w. ]*,\s*)*coflux)\b`)
	usesDecorators   = regexp.MustCompile(`@[\w.]*\b(task|workflow)\b|\b(task|workflow)\s*\(|\bcoflux[\w.]*\s+import\s+(\([^)]*|.*)(\b(task|workflow)\b|\*)`)
	startsRuns       = regexp.MustCompile(`\bworkflow\s*\((?:[^()]|\([^()]*\))*\b(schedules?|on)\s*=`)
	usesClient       = regexp.MustCompile(`\b[Cc]lient\b`)
	identifier       = regexp.MustCompile(`^[\p{L}_][\p{L}\p{N}_]*$`)
	invalidNameChars = regexp.MustCompile(`[^\p{L}\p{N}_]+`)
	testNames        = []string{"conftest", "test", "tests", "setup"}
)

// MisnamedFile is a file that imports coflux but whose path is not a valid module name.
type MisnamedFile struct {
	File           string
	Suggested      string // a valid path to rename it to
	UsesDecorators bool   // its source mentions the decorator task or workflow
	StartsRuns     bool   // it gives a workflow a schedule or a trigger
}

// Module is a module whose source imports coflux.
type Module struct {
	Name           string
	IsPackage      bool
	UsesDecorators bool // its source mentions the decorator task or workflow
	UsesClient     bool // its source mentions a client
}

// Modules returns the modules among a project's files whose source imports coflux, excluding tests.
func (l Layout) Modules(dir string, files []string) (modules []Module, misnamed []MisnamedFile, err error) {
	for _, file := range files {
		if !MayBeServed(file) {
			continue
		}
		source, err := os.ReadFile(filepath.Join(dir, filepath.FromSlash(file)))
		if err != nil {
			return nil, nil, fmt.Errorf("search for modules: %w", err)
		}
		if !ImportsCoflux(source) {
			continue
		}
		prefix, parts := l.moduleParts(dir, file)
		switch source = []byte(cleanSource(source)); {
		case slices.ContainsFunc(parts, func(part string) bool { return !identifier.MatchString(part) }):
			misnamed = append(misnamed, MisnamedFile{
				File:           file,
				Suggested:      prefix + importablePath(file[len(prefix):]),
				UsesDecorators: usesDecorators.Match(source),
				StartsRuns:     startsRuns.MatchString(replaceStrings(string(source), "")),
			})
		default:
			modules = append(modules, Module{strings.Join(parts, "."), path.Base(file) == "__init__.py", usesDecorators.Match(source), usesClient.Match(source)})
		}
	}
	slices.SortStableFunc(modules, func(a, b Module) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(modules, func(a, b Module) bool { return a.Name == b.Name }), misnamed, nil
}

// ImportsCoflux reports whether the source of a module imports coflux.
func ImportsCoflux(source []byte) bool {
	return bytes.Contains(source, []byte("coflux")) && importsCoflux.MatchString(cleanSource(source))
}

// MayBeServed reports whether a file is a Python module other than a test or an entry point.
func MayBeServed(file string) bool {
	return strings.HasSuffix(file, ".py") && !slices.ContainsFunc(splitModulePath(file), skipName)
}

// cleanSource removes a byte order mark and the carriage returns of Windows.
func cleanSource(source []byte) string {
	return strings.ReplaceAll(strings.TrimPrefix(string(source), "\ufeff"), "\r\n", "\n")
}

// skipName reports whether a file or directory is a test, an entry point or hidden.
func skipName(part string) bool {
	return slices.Contains(testNames, part) || strings.HasPrefix(part, "test_") || strings.HasSuffix(part, "_test") || part == "__main__" || strings.HasPrefix(part, ".")
}

// importablePath replaces the characters of a path that are invalid in module names.
func importablePath(file string) string {
	parts := strings.Split(strings.TrimSuffix(file, ".py"), "/")
	for i, part := range parts {
		part = invalidNameChars.ReplaceAllString(part, "_")
		if !identifier.MatchString(part) { // it begins with a digit
			part = "_" + part
		}
		parts[i] = part
	}
	return strings.Join(parts, "/") + ".py"
}
