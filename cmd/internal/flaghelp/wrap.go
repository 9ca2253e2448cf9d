package flaghelp

import (
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/coflux-mesh/coflux/cmd/internal/output"
)

// DefaultWidth is the width of help that is not written to a terminal. It is also the maximum
// width.
const DefaultWidth = 100

// Width returns the width for help written to out, which may be a terminal.
func Width(out io.Writer) int {
	file, ok := output.Unwrap(out).(*os.File)
	if !ok {
		return DefaultWidth
	}
	if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
		return min(width, DefaultWidth)
	}
	return DefaultWidth
}

// wordPattern matches a unit that is not broken across lines: a word, or a quoted string, which a
// user may copy.
var wordPattern = regexp.MustCompile(`'[^']+'\S*|"[^"]+"\S*|\S+`)

// Wrap wraps text at spaces so that no line exceeds width. The first line starts at column first;
// the remaining lines are indented by indent spaces.
func Wrap(text string, width, first, indent int) string {
	var b strings.Builder
	column := first
	words := wordPattern.FindAllString(text, -1)
	for i := 0; i < len(words); i++ {
		w := utf8.RuneCountInString(words[i])
		if parts := strings.Fields(words[i]); len(parts) > 1 && indent+w > width && strings.HasPrefix(words[i], "'coflux ") { // too long for any line
			words = append(append(append([]string{}, words[:i]...), parts...), words[i+1:]...)
			w = utf8.RuneCountInString(words[i])
		}
		switch {
		case i == 0:
		case column+1+w > width:
			b.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(words[i])
		column += w
	}
	return b.String()
}

// commandPattern matches a line of help that is an example command.
var commandPattern = regexp.MustCompile(`^\s+(coflux|coflux-node|go|[A-Z_]+=\S+ coflux\S*) `)

// secondColumn matches the start of a list item: a number, or a term and the spaces before its
// description.
var secondColumn = regexp.MustCompile(`^\s+(?:\d+\. |\S+(?: \S+)*?\s{2,})`)

// Prose lays out the text of a help page. Paragraphs are reflowed; indented lines, which are
// examples or lists, are not joined.
func Prose(text string, width int) string {
	var b strings.Builder
	var paragraph []string
	flush := func() {
		if len(paragraph) > 0 {
			b.WriteString(Wrap(strings.Join(paragraph, " "), width, 0, 0) + "\n")
		}
		paragraph = nil
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line != "" && line[0] != ' ' {
			paragraph = append(paragraph, line)
			continue
		}
		flush()
		b.WriteString(wrapIndented(line, width) + "\n")
	}
	flush()
	return b.String()
}

// Lines wraps the lines of text that exceed width.
func Lines(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = wrapIndented(line, width)
	}
	return strings.Join(lines, "\n")
}

// wrapIndented wraps a line of an example or list if it exceeds width.
func wrapIndented(line string, width int) string {
	if utf8.RuneCountInString(line) <= width {
		return line
	}
	indent := len(line) - len(strings.TrimLeft(line, " "))
	if commandPattern.MatchString(line) {
		commandLine, comment, _ := strings.Cut(line, " # ")
		if comment != "" { // a comment cannot be continued with a backslash: a shell would run the rest as a command
			prefix := line[:indent] + "# "
			comment = prefix + strings.ReplaceAll(Wrap(comment, width, len(prefix), len(prefix)), strings.Repeat(" ", len(prefix)), prefix) + "\n"
		}
		rows := strings.Split(Wrap(commandLine, width-2, indent, indent+4), "\n")
		return comment + line[:indent] + strings.Join(rows, " \\\n")
	}
	prefix := secondColumn.FindString(line)
	if prefix == "" || len(prefix) > width/2 {
		prefix = line[:indent]
	}
	return prefix + Wrap(line[len(prefix):], width, len(prefix), len(prefix))
}
