// Package regex matches regular expressions (RE2) that come from clients. The cost of a match is known before, and a match ends when its request does.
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

// Compile allows a pattern so many instructions. Ordinary patterns have fewer than a hundred; repetitions within repetitions
// multiply: ((a{1,30}){1,30}) has more than a thousand. The error says what is wrong with the text, without repeating it.
func Compile(text string, most int) (*Pattern, error) {
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, plain(err)
	}
	program, err := syntax.Compile(tree.Simplify())
	if err != nil {
		return nil, plain(err)
	}
	if size := len(program.Inst); size > most {
		return nil, fmt.Errorf("it is too large: it compiles to %d instructions, at most %d are allowed; use smaller or fewer repetitions like {1,30}",
			size, most)
	}
	compiled, err := regexp.Compile(text)
	if err != nil {
		return nil, plain(err)
	}
	return &Pattern{compiled, tree, len(program.Inst)}, nil
}

// Literal is the longest text that each match is known to contain, "" if there is none. If fold is true, a match may have it in other letters, small
// or large.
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

func plain(err error) error {
	return errors.New(strings.TrimPrefix(err.Error(), "error parsing regexp: "))
}

// Steps is the most that matching a text can take: each instruction for each byte. A processor does some hundred million in a second.
func (p *Pattern) Steps(text string) int64 { return int64(p.size) * int64(len(text)) }

// quick is how many steps are taken without asking whether they are still wanted.
const quick = 1 << 20

// Match tells whether the text has a match. It asks over from time to time, and gives up with false once that says yes.
func (p *Pattern) Match(text string, over func() bool) bool {
	if p.Steps(text) <= quick {
		return p.MatchString(text)
	}
	r := &reader{text: text, over: over, every: quick / p.size}
	return p.MatchReader(r) && !r.ended
}

// reader gives the runes of a text, until it is over.
type reader struct {
	text  string
	over  func() bool
	every int // runes between two questions
	read  int
	ended bool
}

// ReadRune implements io.RuneReader.
func (r *reader) ReadRune() (rune, int, error) {
	if r.read++; r.read%r.every == 0 && r.over() {
		r.ended = true
	}
	if r.text == "" || r.ended {
		return 0, 0, io.EOF
	}
	c, size := utf8.DecodeRuneInString(r.text)
	r.text = r.text[size:]
	return c, size, nil
}
