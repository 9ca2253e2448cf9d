//go:build e2e

package replay

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
)

// ledger is the path of the file in which a generated program records what it does. See
// testdata/ledger/world.py.
type ledger string

// record appends a line to the ledger.
func (l ledger) record(fields ...any) error {
	file, err := os.OpenFile(string(l), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = fmt.Fprintln(file, fields...)
	return err
}

func (l ledger) text() string {
	data, _ := os.ReadFile(string(l))
	return string(data)
}

// find returns the lines of the given kind, split into fields and without the leading kind.
func (l ledger) find(kind string) (lines [][]string) {
	for line := range strings.Lines(l.text()) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == kind {
			lines = append(lines, fields[1:])
		}
	}
	return lines
}

// count returns the number of lines of a kind for each name.
func (l ledger) count(kind string) map[string]int {
	counts := map[string]int{}
	for _, line := range l.find(kind) {
		counts[line[0]]++
	}
	return counts
}

// block describes the effects that one uninterrupted pass through part of a program adds to the
// ledger.
type block struct {
	effects   []expectedEffect
	decisions []decision
}

type expectedEffect struct {
	name     string
	min, max int
}

// decision is a point at which a program takes exactly one branch each time it is reached.
type decision struct {
	times    int
	branches map[string]*block // keyed by the branch's first effect
}

// violations returns the reasons why no uninterrupted run of b can have these effects.
func (b *block) violations(effects map[string]int) []string {
	allowed := map[string]expectedEffect{}
	problems := b.allow(1, effects, allowed)
	for _, name := range slices.Sorted(maps.Keys(allowed)) {
		switch want, got := allowed[name], effects[name]; {
		case got < want.min:
			problems = append(problems, fmt.Sprintf("%s is missing: it occurred %d times, want at least %d", name, got, want.min))
		case got > want.max:
			problems = append(problems, fmt.Sprintf("%s is repeated: it occurred %d times, want at most %d", name, got, want.max))
		}
	}
	return problems
}

// allow adds the effects of the given number of passes through b to allowed. It follows the
// branches that the ledger shows, and returns a violation for each decision that was made too many
// or too few times.
func (b *block) allow(passes int, effects map[string]int, allowed map[string]expectedEffect) (problems []string) {
	for _, e := range b.effects {
		sum := allowed[e.name]
		allowed[e.name] = expectedEffect{e.name, sum.min + passes*e.min, sum.max + passes*e.max}
	}
	for _, d := range b.decisions {
		taken, total := map[string]int{}, 0
		for first, branch := range d.branches {
			taken[first] = effects[first]
			total += effects[first]
			problems = append(problems, branch.allow(effects[first], effects, allowed)...)
		}
		if total != passes*d.times {
			problems = append(problems, fmt.Sprintf("a decision took the branches %v, want %d in total", taken, passes*d.times))
		}
	}
	return problems
}
