package layers

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	docs "github.com/coflux-mesh/coflux/node/docs/reference"
)

var update = flag.Bool("update", false, "rewrite node/docs/quotas.md")

const (
	limitsTemplate = "testdata/quotas.md.in"
	internalLimits = "testdata/internal-limits.txt"
)

// placeholder matches {package.constant} and {package.constant unit}.
var placeholder = regexp.MustCompile(`\{([\w/.-]+)(?: (\w+))?\}`)

// TestReferenceOfLimits enforces "Limits" in CONTRIBUTING.md: every constant that caps something is
// either on the page of limits, with its current value, or listed as internal.
func TestReferenceOfLimits(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	all, classified := findConstants(t), map[string]bool{}
	page := placeholder.ReplaceAllStringFunc(read(limitsTemplate), func(text string) string {
		m := placeholder.FindStringSubmatch(text)
		n, ok := all.value(m[1])
		if classified[m[1]] = true; !ok || units[m[2]] == nil {
			t.Errorf("%s: %s is not an integer constant, or has an unknown unit", limitsTemplate, text)
		}
		return formatLimit(n, units[m[2]])
	})
	for line := range strings.Lines(read(internalLimits)) {
		line, _, _ = strings.Cut(line, "#")
		scope, names, _ := strings.Cut(line, ":")
		for name := range strings.FieldsSeq(names) {
			key := scope + "." + name
			if all[key] == nil || classified[key] {
				t.Errorf("%s: remove %s, which does not exist or is classified twice", internalLimits, key)
			}
			classified[key] = true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if all[key].isCap && !classified[key] {
			scope := all[key].scope
			t.Errorf(
				"%s (%s) caps something: see Limits in CONTRIBUTING.md. Add a row with {%[1]s} to cmd/internal/dev/layers/%[3]s,\n"+
					"or this line to the matching section of cmd/internal/dev/layers/%s:\n\t%s: %s",
				key, all[key].file, limitsTemplate, internalLimits, scope, strings.TrimPrefix(key, scope+"."))
		}
	}
	docs.CheckUpToDate(t, "quotas.md", page, "./cmd/internal/dev/layers -run TestReference", *update)
}

type unit struct {
	size int64
	name string
}

// units lists, for each unit of a constant, the units that display it, largest first.
var units = map[string][]unit{
	"":      {{1, ""}},
	"bytes": {{1 << 30, " GiB"}, {1 << 20, " MiB"}, {1 << 10, " KiB"}, {1e6, " MB"}, {1, " bytes"}},
	"ms":    {{365 * 86_400e3, " years"}, {86_400e3, " days"}, {3600e3, " hours"}, {60e3, " minutes"}, {1e3, " seconds"}, {1, " ms"}},
	"ns":    {{86_400e9, " days"}, {3600e9, " hours"}, {60e9, " minutes"}, {1e9, " seconds"}, {1, " ns"}},
}

func formatLimit(n int64, units []unit) string {
	for _, u := range units {
		if n == u.size {
			return "1" + strings.TrimSuffix(u.name, "s")
		}
		if n%u.size == 0 {
			return withCommas(n/u.size) + u.name
		}
	}
	return ""
}

func withCommas(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}
