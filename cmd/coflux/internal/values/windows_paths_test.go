package values

import (
	"errors"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestWindowsPathsFollowTheSchema(t *testing.T) {
	for _, c := range []struct{ schema, input, want string }{ // "" = refused
		{`PATH`, `"data\\a.csv"`, `"data/a.csv"`},
		{`PATH`, `"/srv/a.csv"`, `"/srv/a.csv"`},
		{`PATH`, `"C:\\a.csv"`, ""}, {`PATH`, `"c:a.csv"`, ""}, {`PATH`, `"//server/share/a"`, ""},
		{`{"type":"string"}`, `"C:\\a"`, `"C:\\a"`},
		{`{"anyOf":[PATH,{"type":"null"}]}`, `"a\\b"`, `"a/b"`},
		{`{"anyOf":[PATH,{"type":"string"}]}`, `"a\\b"`, `"a\\b"`},
		{`{"items":PATH}`, `["a\\b","c"]`, `["a/b","c"]`}, {`{"items":PATH}`, `["C:/a"]`, ""},
		{`{"prefixItems":[{},PATH]}`, `["a\\b","a\\b"]`, `["a\\b","a/b"]`},
		{`{"properties":{"p":PATH}}`, `{"z":1.10,"p":"a\\b","s":"a\\b"}`, `{"z":1.10,"p":"a/b","s":"a\\b"}`},
		{`{"additionalProperties":PATH}`, `{"k":"a\\b"}`, `{"k":"a/b"}`},
	} {
		schema := strings.ReplaceAll(c.schema, "PATH", `{"title":"a path","type":"string"}`)
		got, err := toPosixPaths(c.input, gjson.Parse(schema))
		if got != c.want || errors.Is(err, errDrive) != (c.want == "") {
			t.Errorf("input %s, schema %s: got %s, %v, want %s", c.input, c.schema, got, err, c.want)
		}
		if got != c.input && !windowsSyntax.MatchString(c.input) {
			t.Errorf("input %s would be left to the node", c.input)
		}
	}
}
