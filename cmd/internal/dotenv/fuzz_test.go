package dotenv

import (
	"maps"
	"reflect"
	"strings"
	"testing"
)

// FuzzParse parses arbitrary files. The kind of line ending must not matter, invalid lines must
// exist, and only the variables in External may affect the values.
func FuzzParse(f *testing.F) {
	f.Add("\ufeffexport A=1 # comment\nB='two\nlines'\n'C D' = \"\\t${A}${OUTER}${NONE:-x}\"\nA\n")
	f.Add("A=\"open\r\n=1\rB='x' y\n\n# end")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Count(text, "${") > 24 {
			return // as in python-dotenv, each A=${A}${A} doubles the size of the value
		}
		file := Parse(text, lookup)
		lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
		if windows := Parse(strings.Join(lines, "\r\n"), lookup); !reflect.DeepEqual(windows, file) {
			t.Errorf("got %#v, but %#v with CRLF", file, windows)
		}
		previous := 0
		for _, n := range file.InvalidLines {
			if n <= previous || n > len(lines) || strings.TrimSpace(lines[n-1]) == "" {
				t.Fatalf("invalid lines %v in %q", file.InvalidLines, lines)
			}
			previous = n
		}
		if _, found := file.Values[""]; found {
			t.Error("a variable has no name")
		}
		isolated := Parse(text, func(string) (string, bool) { return "", false })
		if len(file.External) == 0 && !maps.Equal(isolated.Values, file.Values) {
			t.Errorf("%q depends on a variable that is not reported", file.Values)
		}
	})
}

// FuzzQuotedRoundTrip checks that a quoted value is read back, and does not affect the next line.
func FuzzQuotedRoundTrip(f *testing.F) {
	f.Add("")
	f.Add(" it's \"a\" # b\r\nC=$d\\n\xff\\")
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\r", `\r`)
	f.Fuzz(func(t *testing.T, value string) {
		if strings.Contains(value, "${") {
			return // cannot be escaped
		}
		got := Parse(`A="`+escape.Replace(value)+"\" # comment\nB=\"next\"", lookup)
		if want := (File{Values: map[string]string{"A": value, "B": "next"}}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	})
}
