// Package reference generates the reference pages in node/docs from help texts and checks that they
// are up to date. Only tests use it.
package reference

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// CheckUpToDate fails the test if a page in node/docs differs from the freshly generated text. If
// update is set, it writes the page first. test names the test to run to update it.
func CheckUpToDate(t testing.TB, page, text, test string, update bool) {
	t.Helper()
	path := filepath.Join("node", "docs", page)
	for range 8 { // tests run in the directories of their packages
		if _, err := os.Stat(filepath.Dir(path)); err == nil {
			break
		}
		path = filepath.Join("..", path)
	}
	if update {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if old, _ := os.ReadFile(path); !bytes.Equal(old, []byte(text)) {
		t.Errorf("node/docs/%s is out of date: run 'go test %s -update' and commit the result", page, test)
	}
}

var (
	// quotedCommandPattern matches a command quoted in a sentence of a help text.
	quotedCommandPattern = regexp.MustCompile(`'((?:coflux|pip|openssl|printf|systemctl|python|kill)[^']*)'`)
	// codeWordPattern matches a flag, variable or file name in a sentence.
	codeWordPattern = regexp.MustCompile(`(^|[ (])(--?[a-z][a-z-]*(?:[= ][A-Z]+(?:=[A-Z]+)?\b|=[a-z0-9,=]*[a-z0-9]| json\b)?|[A-Z]+_[A-Z_]+|/[a-z]+/[a-z_/.]*[a-z]/?|@task\([^)]*\))`)
	// codeSpanPattern matches text that is already formatted as code.
	codeSpanPattern = regexp.MustCompile("`[^`]*`")
	// markdownEscaper escapes the characters that Markdown would treat as markup.
	markdownEscaper = strings.NewReplacer("<", "&lt;", "*", `\*`, "_", `\_`, "[", `\[`)
)

// Sentence converts help text to Markdown, formatting what users type as code.
func Sentence(text string) string {
	text = quotedCommandPattern.ReplaceAllString(text, "`$1`")
	text = outsideCode(text, func(s string) string { return codeWordPattern.ReplaceAllString(s, "$1`$2`") })
	return outsideCode(text, markdownEscaper.Replace)
}

// outsideCode applies transform to the parts of text that are not code.
func outsideCode(text string, transform func(string) string) string {
	var out strings.Builder
	pos := 0
	for _, m := range codeSpanPattern.FindAllStringIndex(text, -1) {
		out.WriteString(transform(text[pos:m[0]]) + text[m[0]:m[1]])
		pos = m[1]
	}
	return out.String() + transform(text[pos:])
}

// Prose converts a help text of several paragraphs to Markdown. Indented lines are examples.
func Prose(help string) string {
	var out strings.Builder
	inExample := false
	for _, line := range strings.Split(strings.Trim(help, "\n"), "\n") {
		indented := strings.HasPrefix(line, "  ")
		switch {
		case indented && !inExample:
			out.WriteString("\n```text\n")
		case !indented && inExample:
			out.WriteString("```\n")
		}
		if inExample = indented; indented {
			out.WriteString(strings.TrimPrefix(line, "  ") + "\n")
		} else {
			out.WriteString(Sentence(line) + "\n")
		}
	}
	if inExample {
		out.WriteString("```\n")
	}
	return strings.TrimLeft(regexp.MustCompile(`\n{3,}`).ReplaceAllString(out.String(), "\n\n"), "\n")
}

// Flags lists flags with their arguments, descriptions and defaults.
func Flags(flags []*pflag.Flag) string {
	var out strings.Builder
	for _, f := range flags {
		name, usage := pflag.UnquoteUsage(f)
		head := "--" + f.Name
		if f.Shorthand != "" {
			head = "-" + f.Shorthand + ", " + head
		}
		if f.Value.Type() != "bool" {
			head += " " + name
		}
		fmt.Fprintf(&out, "* `%s`: %s.%s\n", head, strings.TrimSuffix(Sentence(usage), "."), Default(f))
	}
	return out.String()
}

// Default describes a flag's default value. It returns "" if the default is empty, zero or false.
func Default(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "false", "0", "[]", "0s":
		return ""
	}
	return fmt.Sprintf(" Default: `%s`.", strings.Replace(f.DefValue, "m0s", "m", 1))
}
