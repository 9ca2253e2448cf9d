// Package regex matches regular expressions (RE2) supplied by clients. The cost of a match is known
// in advance, and a match stops when its request ends.
package regex

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Pattern is a compiled regular expression.
type Pattern struct {
	*regexp.Regexp
	tree *syntax.Regexp
	size int
}

// Compile compiles a pattern of at most maxInsts instructions. Typical patterns have fewer than a
// hundred, but nested repetitions multiply: ((a{1,30}){1,30}) has more than a thousand. The error
// describes the problem without repeating the pattern.
func Compile(expr string, maxInsts int) (*Pattern, error) {
	tree, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return nil, trimErrorPrefix(err)
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, trimErrorPrefix(err)
	}
	if size := len(program.Inst); size > maxInsts {
		return nil, fmt.Errorf("pattern is too large: it compiles to %d instructions, and the limit is %d; use smaller or fewer repetitions like {1,30}",
			size, maxInsts)
	}
	compiled, err := regexp.Compile(expr)
	if err != nil {
		return nil, trimErrorPrefix(err)
	}
	return &Pattern{compiled, tree, len(program.Inst)}, nil
}

// Literal returns the longest string that every match is known to contain, or "" if there is none.
// If fold is true, a match may contain it in a different case.
func (p *Pattern) Literal() (text string, fold bool) { return literal(p.tree) }

func literal(tree *syntax.Regexp) (longest string, fold bool) {
	switch tree.Op {
	case syntax.OpLiteral:
		return string(tree.Rune), tree.Flags&syntax.FoldCase != 0
	case syntax.OpCapture, syntax.OpPlus, syntax.OpConcat:
		for _, sub := range tree.Sub {
			if s, f := literal(sub); len(s) > len(longest) {
				longest, fold = s, f
			}
		}
	}
	return longest, fold
}

func trimErrorPrefix(err error) error {
	return errors.New(strings.TrimPrefix(err.Error(), "error parsing regexp: "))
}

// Steps returns the worst-case cost of matching text: every instruction for every byte. A CPU runs
// several hundred million steps per second.
func (p *Pattern) Steps(text string) int64 { return int64(p.size) * int64(len(text)) }

// stepsPerCheck is how many steps run between checks for cancellation.
const stepsPerCheck = 1 << 20

// Match reports whether text contains a match. It calls cancelled periodically, and returns false
// once that returns true.
func (p *Pattern) Match(text string, cancelled func() bool) bool {
	if p.Steps(text) <= stepsPerCheck {
		return p.MatchString(text)
	}
	r := &reader{text: text, cancelled: cancelled, checkInterval: stepsPerCheck / p.size}
	return p.MatchReader(r) && !r.stopped
}

// reader yields the runes of a string until it is cancelled.
type reader struct {
	text          string
	cancelled     func() bool
	checkInterval int // runes between checks for cancellation
	read          int
	stopped       bool
}

// ReadRune implements io.RuneReader.
func (r *reader) ReadRune() (rune, int, error) {
	if r.read++; r.read%r.checkInterval == 0 && r.cancelled() {
		r.stopped = true
	}
	if r.text == "" || r.stopped {
		return 0, 0, io.EOF
	}
	c, size := utf8.DecodeRuneInString(r.text)
	r.text = r.text[size:]
	return c, size, nil
}
