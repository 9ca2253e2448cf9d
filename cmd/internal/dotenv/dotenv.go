// Package dotenv reads .env files with the same result as python-dotenv's dotenv_values. The Go
// libraries differ from it in quoting and in the expansion of variables.
package dotenv

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// File is the content of a .env file.
type File struct {
	Values map[string]string
	// InvalidLines has the numbers of the lines that were skipped, starting at 1.
	InvalidLines []int
	// External lists the names in ${NAME} that the file had not defined at that point.
	External []string
}

var (
	assignment = regexp.MustCompile(`^(?:export[^\S\n]+)?(?:'([^']+)'|([^='#\s][^=#\s]*))[^\S\n]*(=[^\S\n]*)?`)
	quoted     = regexp.MustCompile(`(?s)^(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")`)
	lineEnd    = regexp.MustCompile(`^[^\S\n]*(?:#.*)?(?:\n|$)`)
	comment    = regexp.MustCompile(`\s#.*`)
	reference  = regexp.MustCompile(`\$\{([^}:]*)(?::-([^}]*))?\}`)
	escapes    = map[byte]*regexp.Regexp{'\'': regexp.MustCompile(`\\[\\']`), '"': regexp.MustCompile(`\\[\\'"abfnrtv]`)}
)

// Parse parses the text of a file. lookup returns the variables that the file does not define.
func Parse(text string, lookup func(name string) (string, bool)) File {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(text, "\ufeff"))
	f, declared := File{Values: map[string]string{}}, map[string]bool{}
	expand := func(match string) string {
		parts := reference.FindStringSubmatch(match)
		if declared[parts[1]] {
			return f.Values[parts[1]]
		}
		value, found := lookup(parts[1])
		if (found || !strings.Contains(match, ":-")) && !slices.Contains(f.External, parts[1]) {
			f.External = append(f.External, parts[1])
		}
		if !found {
			return parts[2]
		}
		return value
	}
	for rest := trimLeft(text); rest != ""; rest = trimLeft(rest) {
		start := len(text) - len(rest)
		name, value, after, ok := readEntry(rest)
		if rest = after; !ok {
			f.InvalidLines = append(f.InvalidLines, 1+strings.Count(text[:start], "\n"))
			_, rest, _ = strings.Cut(rest, "\n")
		} else if value != nil {
			f.Values[name] = reference.ReplaceAllStringFunc(*value, expand)
			declared[name] = true
		} else if name != "" {
			delete(f.Values, name)
			declared[name] = true
		}
	}
	return f
}

func trimLeft(text string) string { return strings.TrimLeftFunc(text, unicode.IsSpace) }

// readEntry reads a comment, a bare name or an assignment, which may span lines. If that is invalid,
// rest begins at the error.
func readEntry(text string) (name string, value *string, rest string, ok bool) {
	rest = text
	if head := assignment.FindStringSubmatch(text); head != nil {
		name, rest = head[1]+head[2], text[len(head[0]):]
		switch literal := quoted.FindString(rest); {
		case head[3] == "":
		case literal != "":
			value, rest = new(escapes[literal[0]].ReplaceAllStringFunc(literal[1:len(literal)-1], unescape)), rest[len(literal):]
		case strings.HasPrefix(rest, "'") || strings.HasPrefix(rest, `"`):
			return "", nil, rest, false
		default:
			line, _, _ := strings.Cut(rest, "\n")
			spaced := comment.ReplaceAllString(head[3][1:]+line, "") // a comment may follow "= "
			value, rest = new(strings.TrimSpace(spaced)), rest[len(line):]
		}
	}
	end := lineEnd.FindStringIndex(rest)
	if end == nil {
		return "", nil, rest, false
	}
	return name, value, rest[end[1]:], true
}

func unescape(sequence string) string {
	if char, _, _, err := strconv.UnquoteChar(sequence, 0); err == nil {
		return string(char)
	}
	return sequence[1:] // a quote
}
