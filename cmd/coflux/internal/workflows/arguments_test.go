package workflows

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// A parameter with a schema gets the first interpretation of the input that matches the schema.
// Input that does not match is left for the node to refuse.
func TestTypedArgumentsFollowTheSchema(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ schema, input, want string }{ // "" = refused
		{`{"type":"boolean"}`, "False", "false"}, {`{"type":"boolean"}`, "true", "true"}, {`{"type":"boolean"}`, "no", `"no"`},
		{`{"type":"string"}`, "False", `"False"`}, {`{"type":"string"}`, "42", `"42"`}, {`{"type":"string"}`, `"42"`, `"42"`},
		{`{"type":"string"}`, "{a", `"{a"`}, {`{"type":"integer"}`, "1,5", `"1,5"`}, {`{"type":"array"}`, "['a']", ""},
		{`{"enum":["1","b"]}`, "1", `"1"`}, {`{"anyOf":[{"type":"integer"},{"type":"null"}]}`, "None", "null"},
		{`{"type":"number"}`, ".5", "0.5"}, {`{"type":"number"}`, "-5.", "-5"}, {`{"type":"number"}`, "+1_000.2_5e3", "1000.25e3"}, {`{"type":"integer"}`, "007", "7"},
		{`{"type":"integer"}`, "000", "0"}, {`{"type":"integer"}`, ".5", `".5"`}, {`{"type":"number"}`, ".", `"."`}, {`{"type":"number"}`, "1__0", `"1__0"`},
		{`{"type":["number","string"]}`, "007", `"007"`},
		{`{"type":"string","format":"date"}`, "2026-12-31", `"2026-12-31"`}, {`{"type":"string","format":"date"}`, "20261231", `"2026-12-31"`},
		{`{"type":"string","format":"date"}`, "20261331", `20261331`}, {`{"type":"integer"}`, "20261231", `20261231`},
		{`{"properties":{"a":{"title":"x"}}}`, `{"a":1.10}`, `{"a":1.10}`}, {`{"properties":{"a":{"title":"x"}}}`, "{'a': 1}", ""},
	} {
		got, err := values.ParseArgument(c.input, client.Parameter{Name: "x", Schema: json.RawMessage(c.schema)})
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("input %s, schema %s: got %s, %v, want %s", c.input, c.schema, got, err, c.want)
		}
	}
}

// Positional and named arguments are parsed the same way: as JSON or as a string, and only as a
// string for a parameter of type str.
func TestTypedArguments(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ annotation, input, want string }{ // "" = refused
		{"", "hello", `"hello"`}, {"", "Joe Doe", `"Joe Doe"`}, {"", `"Joe"`, `"Joe"`}, {"", "5", "5"}, {"", `{"a": 1}`, `{"a": 1}`}, {"", "", `""`},
		{"", "2026-01-01", `"2026-01-01"`}, {"", "null", "null"}, {"", "True", ""}, {"", "None", ""}, {"", "{'a': 1}", ""}, {"", "[1,", ""}, {"", `"Joe`, ""},
		{"str", "hello", `"hello"`}, {"str", `"Joe"`, `"Joe"`}, {"str", "5", `"5"`}, {"str", "True", `"True"`}, {"str", `{"a": 1}`, `"{\"a\": 1}"`},
		{"str", `"Hi" he said`, `"\"Hi\" he said"`}, {"str | None", "null", "null"}, {"str | None", "hello", `"hello"`},
		{"int", "5", "5"}, {"int", "five", ""}, {"list[str]", `["a"]`, `["a"]`}, {"list[str]", "a", ""}, {"<class 'datetime.date'>", "2026-01-01", `"2026-01-01"`},
	} {
		parameters := []client.Parameter{{Name: "x", Annotation: &c.annotation}}
		positional, err := values.PositionalArguments([]string{c.input}, parameters)
		named, nameErr := values.NamedArguments([]string{"x=" + c.input}, parameters)
		if (err != nil) != (c.want == "") || (nameErr != nil) != (c.want == "") {
			t.Errorf("input %s, annotation %q: positional error = %v, named error = %v", c.input, c.annotation, err, nameErr)
			continue
		}
		if c.want != "" && (positional[0] != c.want || named["x"] != c.want) {
			t.Errorf("input %s, annotation %q: got %s by position, %s by name, want %s", c.input, c.annotation, positional[0], named["x"], c.want)
		}
	}
}

func TestNamedArgumentsNeedAFlag(t *testing.T) {
	t.Parallel()
	parameters := []client.Parameter{{Name: "query"}, {Name: "region"}}
	_, err := values.PositionalArguments([]string{"region=eu"}, parameters)
	if cli.ExitStatus(err) != cli.StatusUsage || !strings.Contains(cli.HintFor(err), "-a region=eu") {
		t.Errorf("got %v, with the hint %q", err, cli.HintFor(err))
	}
	for input, want := range map[string]string{`"region=eu"`: `"region=eu"`, "x=3": `"x=3"`, "YQ==": `"YQ=="`} {
		got, err := values.PositionalArguments([]string{input}, parameters)
		if err != nil || got[0] != want {
			t.Errorf("%s: got %q, %v", input, got, err)
		}
	}
}

func TestNumberWithCommaIsNotPassedAsText(t *testing.T) {
	for _, c := range []struct{ input, defaultJSON, want string }{
		{"1,5", "2.5", ""},
		{"-1.234,50", "0", ""},
		{"1.5", "2.5", "1.5"},
		{`"1,5"`, "2.5", `"1,5"`},
		{"all", "10", `"all"`},
		{"1,5", `"1"`, `"1,5"`},
	} {
		got, err := values.ParseArgument(c.input, client.Parameter{Name: "x", Default: &c.defaultJSON})
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s with the default %s: %s, %v", c.input, c.defaultJSON, got, err)
		}
	}
}
