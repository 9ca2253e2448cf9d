// Package since checks that each field of a row or request that the previous release lacks has a since tag.
// state.Supported describes the tags.
package since

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var record = flag.Bool("record-fields", false, "record the fields as those of the previous release")

// baselineFile has a line "ROOT PATH..." for each root of the previous release. A path has the encoded
// names of the fields that lead to a field, so it survives the renaming of a Go field or type.
const baselineFile = "testdata/fields.baseline"

// Check fails the test for each field of the roots, at any depth, that is not in the package's
// testdata/fields.baseline and has no valid tag. schemas is state.Formats.Schemas.
func Check(t *testing.T, roots map[string]reflect.Type, schemas map[string]int) {
	t.Helper()
	if *record {
		if err := os.WriteFile(baselineFile, []byte(Describe(roots)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	baseline, err := os.ReadFile(baselineFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range Problems(string(baseline), roots, schemas) {
		t.Error(problem)
	}
}

// Describe returns the baseline that has all fields of the roots.
func Describe(roots map[string]reflect.Type) string {
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(roots)) {
		out.WriteString(name)
		walk(roots[name], "", nil, func(path string, _ reflect.StructTag) bool {
			out.WriteString(" " + path)
			return true
		})
		out.WriteString("\n")
	}
	return out.String()
}

// Problems describes each new root or field whose tag is missing or invalid.
func Problems(baseline string, roots map[string]reflect.Type, schemas map[string]int) (problems []string) {
	released := map[string][]string{}
	for line := range strings.Lines(baseline) {
		words := strings.Fields(line)
		released[words[0]] = words[1:]
	}
	check := func(subject string, tag reflect.StructTag) {
		if problem := tagProblem(tag, schemas); problem != "" {
			problems = append(problems, subject+" "+problem)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(roots)) {
		paths, isReleased := released[name]
		if !isReleased {
			blank, _ := roots[name].FieldByName("_")
			check(name+" is new, so a field '_ struct{}' in its type", blank.Tag)
			continue
		}
		walk(roots[name], "", nil, func(path string, tag reflect.StructTag) bool {
			if slices.Contains(paths, path) {
				return true
			}
			check(fmt.Sprintf("the field %s of %s is new, so it", path, name), tag)
			return false // its tag covers all that it contains
		})
	}
	return problems
}

// tagProblem returns the rest of a sentence about a new field with this tag, or "" if the tag is valid.
func tagProblem(tag reflect.StructTag, schemas map[string]int) string {
	release, isIgnorable := strings.CutSuffix(tag.Get("since"), ",ignorable")
	switch {
	case release == "":
		return `needs the tags since:"RELEASE" feature:"ITS PURPOSE, FOR USERS", ` +
			`or since:"RELEASE,ignorable" if older nodes may ignore it`
	case isIgnorable:
		return ""
	case schemas[release] == 0:
		return "needs a schema number for " + release + " in state.Supported"
	case tag.Get("feature") == "":
		return `needs the tag feature:"ITS PURPOSE, FOR USERS"`
	}
	return ""
}

// walk visits the encoded fields in t, and descends into those for which visit returns true. outer has the
// struct types that contain t.
func walk(t reflect.Type, prefix string, outer []reflect.Type, visit func(path string, tag reflect.StructTag) bool) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		walk(t.Elem(), prefix, outer, visit)
	case reflect.Struct:
		if slices.Contains(outer, t) { // a recursive type
			return
		}
		outer = append(slices.Clip(outer), t)
		for field := range t.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("codec"), ",")
			if field.Anonymous && name == "" { // its fields are encoded as those of t
				walk(field.Type, prefix, outer, visit)
				continue
			}
			if name == "" {
				name = field.Name
			}
			if field.IsExported() && name != "-" && visit(prefix+name, field.Tag) {
				walk(field.Type, prefix+name+".", outer, visit)
			}
		}
	}
}
