package bind

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestArgumentsAreBoundToParameters(t *testing.T) {
	t.Parallel()
	item, path := apitype.Parameter{Name: "item", Annotation: new("int")}, apitype.Parameter{Name: "path", Optional: true}
	recipient, note := apitype.Parameter{Name: "who", Default: new(`{"a":1}`)}, apitype.Parameter{Name: "note", Default: new(`"x"`)}
	for _, c := range []struct {
		parameters []apitype.Parameter
		positional string
		named      string // name=JSON
		want       string // or a prefix of the refusal
	}{
		{[]apitype.Parameter{item, recipient}, "7", "", "7"},
		{[]apitype.Parameter{item, recipient}, "7", `who="Joe"`, `7 "Joe"`},
		{[]apitype.Parameter{item, recipient}, "", "item=7", "7"},
		{[]apitype.Parameter{item, recipient, note}, "7", "note=1", `7 {"type":"dict","items":["a",1]} 1`},
		{[]apitype.Parameter{item, path}, "7", "", "7"},
		{[]apitype.Parameter{{Name: "tuple", Default: new("[1]"), Optional: true}, note}, "", "note=1", `{"type":"default"} 1`},
		{[]apitype.Parameter{item, path, note}, "7", "note=1", `7 {"type":"default"} 1`},
		{[]apitype.Parameter{item, recipient}, "", "", "ship is missing the argument item"},
		{[]apitype.Parameter{item, recipient}, "", "who=1", "ship is missing the argument item"},
		{[]apitype.Parameter{recipient, item}, "", "", "ship is missing the argument item"}, // item is keyword-only
		{[]apitype.Parameter{item}, "7 8", "", "ship takes one argument, but 2 were given"},
		{[]apitype.Parameter{item, recipient}, "7", "whom=1", `ship has no parameter "whom"`},
		{[]apitype.Parameter{item, recipient}, "7", "item=1", "the argument item of ship was given twice"},
	} {
		var positional []Argument
		for _, text := range strings.Fields(c.positional) {
			positional = append(positional, Argument{Text: []byte(text)})
		}
		named := map[string]Argument{}
		if name, text, ok := strings.Cut(c.named, "="); ok {
			named[name] = Argument{Text: []byte(text)}
		}
		bound, err := Arguments("ship", c.parameters, positional, named)
		var values []string
		for _, a := range bound {
			values = append(values, string(a.Text))
		}
		got := strings.Join(values, " ")
		var apiErr *apitype.Error
		if errors.As(err, &apiErr) {
			got = apiErr.Message
		}
		if got != c.want && (err == nil || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s %s: got %s, want %s", c.positional, c.named, got, c.want)
		}
	}
}

func TestArgumentsThatViolateSchemaAreRefused(t *testing.T) {
	t.Parallel()
	const order = `{"anyOf":[{"type":"object","properties":{"sku":{"type":"string"},"price":{"type":"number"},
		"days":{"type":"object","additionalProperties":{"type":"integer"},"propertyNames":{"type":"string","format":"date"}}},
		"required":["sku"],"additionalProperties":false},{"type":"null"}]}`
	for _, c := range []struct{ schema, input, want string }{ // want is "" if the value is valid
		{`{"type":"boolean"}`, `false`, ""},
		{`{"type":"boolean"}`, `"False"`, `true or false, not "False"`},
		{`{"type":"integer"}`, `"abc"`, `a whole number, not "abc"`},
		{`{"type":"number"}`, `"1,5"`, `a number, not "1,5"`},
		{`{"type":"number"}`, `1`, ""},
		{`{"type":"string"}`, `1`, `text, not 1`},
		{`{"enum":["a","b",3]}`, `"c"`, `"a", "b" or 3, not "c"`},
		{`{"anyOf":[{"type":"integer"},{"type":"null"}]}`, `null`, ""},
		{`{"anyOf":[{"type":"integer"},{"type":"null"}]}`, `"x"`, `a whole number or null, not "x"`},
		{`{"type":"string","format":"date"}`, `"soon"`, `a date like 2026-12-31, not "soon"`},
		{`{"type":"object","properties":{"k":{"type":"integer"},"any":{}},"required":["k"]}`, `3`, `an object with these fields: any (optional); k: a whole number, not 3`},
		{`{"type":"array","items":{"type":"integer"}}`, `[1,"a"]`, `x[1] of f must be a whole number, not "a"`},
		{`{"type":"array","items":{"type":"integer"}}`, `1`, `a list in which each item is a whole number, not 1`},
		{order, `{"sku":"a","number":3}`, `x of f has no field number: the valid fields are days, price, sku`},
		{order, `{"price":3}`, `x of f is missing the field sku`},
		{order, `{"sku":"a","price":"3"}`, `x.price of f must be a number, not "3"`},
		{`{"type":"object","propertyNames":{"type":"string","format":"date"}}`, `{"soon":3}`, `x of f has the key "soon", which must be a date like 2026-12-31`},
		{order, `{"sku":"a","days":{"soon":3}}`, `x of f contains the key "soon", which does not match the schema`},
		{order, `{"sku":"a","days":{"2026-12-31":"3"}}`, `x.days["2026-12-31"] of f must be a whole number, not "3"`},
		{order, `7`, `an object with these fields: days: an object (optional); price: a number (optional); sku: text or null, not 7`},
		{`{"anyOf":[{"type":"integer"},{"type":"array","items":{"type":"number"}}]}`, `["a"]`, `a whole number or a list in which each item is a number, not ["a"]`},
		{`{"type":"array","prefixItems":[{"type":"integer"},{"type":"string"}],"minItems":2}`, `[1]`, `a list with these items: a whole number; text, not [1]`},
		{`{"title":"a path","type":"string"}`, `{"a":1}`, `a path, not {"a":1}`},
		{``, `"x"`, ""},
	} {
		a, err := FromJSON([]byte(c.input))
		if err != nil {
			t.Fatal(err)
		}
		parameters := []apitype.Parameter{{Name: "x", Schema: json.RawMessage(c.schema)}}
		_, positionalErr := Arguments("f", parameters, []Argument{a}, nil)
		_, namedErr := Arguments("f", parameters, nil, map[string]Argument{"x": a})
		for _, err := range []error{positionalErr, namedErr} {
			var apiErr *apitype.Error
			got := ""
			if errors.As(err, &apiErr) {
				got = strings.TrimPrefix(strings.TrimPrefix(apiErr.Message, "the argument "), "x of f must be ")
			}
			if got != c.want {
				t.Errorf("%s for %s: got %q, want %q", c.input, c.schema, got, c.want)
			}
		}
		if _, err := Arguments("f", parameters, []Argument{{Text: []byte(c.input)}}, nil); err != nil {
			t.Errorf("an argument from Python was checked: %v", err)
		}
	}
}

// A number bound to a Decimal parameter keeps its exact digits; other numbers are unchanged.
func TestDecimalsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	const price = `{"title":"a decimal number","type":["number","string"]}`
	for _, c := range []struct{ schema, input, want string }{
		{price, `12345678901234567.890`, `"12345678901234567.890"`},
		{price, ` "1.10" `, `"1.10"`},
		{`{"type":"number"}`, `1.10`, `1.10`},
		{`{"anyOf":[` + price + `,{"type":"null"}]}`, `-1e3`, `"-1e3"`},
		{`{"anyOf":[{"type":"integer"},` + price + `]}`, `1.10`, `"1.10"`},
		{`{"anyOf":[{"type":"integer"},` + price + `]}`, `3`, `3`},
		{`{"anyOf":[{"type":"string"},` + price + `]}`, `1.10`, `1.10`},
		{`{"type":"array","items":` + price + `}`, `[1.0, "2", 3]`, `["1.0","2","3"]`},
		{`{"type":"array","prefixItems":[{},` + price + `]}`, `[1.0,1.0]`, `[1.0,"1.0"]`},
		{`{"type":"object","properties":{"price":` + price + `},"additionalProperties":{}}`, `{"price":1.50,"n":[2.0]}`,
			`{"type":"dict","items":["price","1.50","n",[2.0]]}`},
		{`{"properties":{"price":{"title":"a decimal number"}}}`, `{"price":1.50,"n":2.0}`, `{"type":"dict","items":["price","1.50","n",2.0]}`},
		{`{"type":"object","additionalProperties":` + price + `}`, `{"a":1.50}`, `{"type":"dict","items":["a","1.50"]}`},
	} {
		a, err := FromJSON([]byte(c.input))
		if err != nil {
			t.Fatal(err)
		}
		bound, err := Arguments("f", []apitype.Parameter{{Name: "x", Schema: json.RawMessage(c.schema)}}, []Argument{a}, nil)
		if err != nil || string(bound[0].Text) != c.want {
			t.Errorf("%s for %s: %+v %v", c.input, c.schema, bound, err)
		}
	}
}
