package api

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestArgumentsAreBoundToParameters(t *testing.T) {
	t.Parallel()
	item, path := apitype.Parameter{Name: "item", Annotation: ptr("int")}, apitype.Parameter{Name: "path", Optional: true}
	who, note := apitype.Parameter{Name: "who", Default: ptr(`{"a":1}`)}, apitype.Parameter{Name: "note", Default: ptr(`"x"`)}
	for _, c := range []struct {
		parameters []apitype.Parameter
		given      string
		named      string // name=JSON
		want       string // or the beginning of the refusal
	}{
		{[]apitype.Parameter{item, who}, "7", "", "7"},
		{[]apitype.Parameter{item, who}, "7", `who="Joe"`, `7 "Joe"`},
		{[]apitype.Parameter{item, who}, "", "item=7", "7"},
		{[]apitype.Parameter{item, who, note}, "7", "note=1", `7 {"type":"dict","items":["a",1]} 1`},
		{[]apitype.Parameter{item, path}, "7", "", "7"},
		{[]apitype.Parameter{item, path, note}, "7", "note=1", `7 {"type":"default"} 1`},
		{[]apitype.Parameter{item, who}, "", "", "ship is missing the argument item"},
		{[]apitype.Parameter{item, who}, "", "who=1", "ship is missing the argument item"},
		{[]apitype.Parameter{who, item}, "", "", "ship is missing the argument item"}, // item is keyword-only
		{[]apitype.Parameter{item}, "7 8", "", "ship takes one argument, and 2 were given"},
		{[]apitype.Parameter{item, who}, "7", "whom=1", `ship has no parameter "whom"`},
		{[]apitype.Parameter{item, who}, "7", "item=1", "the argument item of ship was given twice"},
	} {
		var given []argument
		for _, text := range strings.Fields(c.given) {
			given = append(given, argument{text: []byte(text)})
		}
		named := map[string]argument{}
		if name, text, ok := strings.Cut(c.named, "="); ok {
			named[name] = argument{text: []byte(text)}
		}
		bound, err := bindArguments("ship", c.parameters, given, named)
		var texts []string
		for _, a := range bound {
			texts = append(texts, string(a.text))
		}
		got := strings.Join(texts, " ")
		var refused *apitype.Error
		if errors.As(err, &refused) {
			got = refused.Message
		}
		if got != c.want && (err == nil || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s %s: %s, not %s", c.given, c.named, got, c.want)
		}
	}
}

func TestArgumentsThatDoNotFitAreRefused(t *testing.T) {
	t.Parallel()
	const order = `{"anyOf":[{"type":"object","properties":{"sku":{"type":"string"},"price":{"type":"number"},
		"days":{"type":"object","additionalProperties":{"type":"integer"},"propertyNames":{"type":"string","format":"date"}}},
		"required":["sku"],"additionalProperties":false},{"type":"null"}]}`
	for _, c := range []struct{ schema, given, want string }{ // "" = fits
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
		{`{"type":"array","items":{"type":"integer"}}`, `[1,"a"]`, `x[1] of f has to be a whole number, not "a"`},
		{`{"type":"array","items":{"type":"integer"}}`, `1`, `a list, each item a whole number, not 1`},
		{order, `{"sku":"a","number":3}`, `x of f has no field number: it takes days, price, sku`},
		{order, `{"price":3}`, `x of f is missing the field sku`},
		{order, `{"sku":"a","price":"3"}`, `x.price of f has to be a number, not "3"`},
		{`{"type":"object","propertyNames":{"type":"string","format":"date"}}`, `{"soon":3}`, `x of f has the key "soon", which has to be a date like 2026-12-31`},
		{order, `{"sku":"a","days":{"soon":3}}`, `x of f has the key "soon" in it, which does not fit`},
		{order, `{"sku":"a","days":{"2026-12-31":"3"}}`, `x.days["2026-12-31"] of f has to be a whole number, not "3"`},
		{order, `7`, `an object with these fields: days: an object (optional); price: a number (optional); sku: text or null, not 7`},
		{`{"anyOf":[{"type":"integer"},{"type":"array","items":{"type":"number"}}]}`, `["a"]`, `a whole number or a list, each item a number, not ["a"]`},
		{`{"type":"array","prefixItems":[{"type":"integer"},{"type":"string"}],"minItems":2}`, `[1]`, `a list of these: a whole number; text, not [1]`},
		{`{"title":"a path","type":"string"}`, `{"a":1}`, `a path, not {"a":1}`},
		{``, `"x"`, ""},
	} {
		a, err := wrap([]byte(c.given))
		if err != nil {
			t.Fatal(err)
		}
		parameters := []apitype.Parameter{{Name: "x", Schema: json.RawMessage(c.schema)}}
		_, placed := bindArguments("f", parameters, []argument{a}, nil)
		_, byName := bindArguments("f", parameters, nil, map[string]argument{"x": a})
		for _, err := range []error{placed, byName} {
			var refused *apitype.Error
			got := ""
			if errors.As(err, &refused) {
				got = strings.TrimPrefix(strings.TrimPrefix(refused.Message, "the argument "), "x of f has to be ")
			}
			if got != c.want {
				t.Errorf("%s for %s: %q, not %q", c.given, c.schema, got, c.want)
			}
		}
		if _, err := bindArguments("f", parameters, []argument{{text: []byte(c.given)}}, nil); err != nil {
			t.Errorf("an argument from Python was checked: %v", err)
		}
	}
}

func TestNamedArgumentsAreSubmitted(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	s, w := m.server(nil)
	m.register(w, "shop", map[string]apitype.Definition{"ship": {Parameters: []apitype.Parameter{{Name: "item"}, {Name: "who", Default: ptr("null")}}}})
	body := map[string]any{"workspaceId": w, "module": "shop", "target": "ship", "arguments": [][]string{{"json", "7"}},
		"namedArguments": map[string][]string{"who": {"json", `"Joe"`}}}
	got := submit(t, s, body)
	if step := m.store.View().Step(state.StepID{Run: got.RunID, Number: 1}); len(step.Arguments) != 2 || string(step.Arguments[1].Data) != `"Joe"` {
		t.Errorf("%+v", step.Arguments)
	}
	body["arguments"] = [][]string{}
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	if w := ask(s, "POST", "/api/submit_workflow", string(text)); w.Code != 400 || !strings.Contains(w.Body.String(), `"hint":"it is ship(item, who = None)"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// A submission as a command line sends it: the workspace by its name, and arguments as they were typed.
func TestTypedArgumentsAreSubmitted(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	s, w := m.server(nil)
	text := "str"
	m.register(w, "shop", map[string]apitype.Definition{"ship": {Parameters: []apitype.Parameter{{Name: "item", Schema: json.RawMessage(`{"type":"integer"}`)}, {Name: "who", Annotation: &text}}}})
	body := map[string]any{"workspace": m.store.View().Workspace(w).Name, "module": "shop", "target": "ship",
		"arguments": [][]string{{"typed", "7"}}, "namedArguments": map[string][]string{"who": {"typed", "42"}}}
	got := submit(t, s, body)
	if step := m.store.View().Step(state.StepID{Run: got.RunID, Number: 1}); len(step.Arguments) != 2 || string(step.Arguments[0].Data) != "7" || string(step.Arguments[1].Data) != `"42"` {
		t.Errorf("%+v", step.Arguments)
	}
	for change, want := range map[string]string{"seven": "has to be", "[7": "not_json"} {
		body["arguments"] = [][]string{{"typed", change}}
		text, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		if w := ask(s, "POST", "/api/submit_workflow", string(text)); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", change, w.Code, w.Body)
		}
	}
	checkRefusal(t, ask(s, "POST", "/api/submit_workflow", `{"workspace":"nobodys","module":"shop","target":"ship","arguments":[]}`), 404, "not_found", nil)
}

// A number that becomes a Decimal keeps its digits; others stay numbers.
func TestDecimalsKeepTheirDigits(t *testing.T) {
	t.Parallel()
	const price = `{"title":"a decimal number","type":["number","string"]}`
	for _, c := range []struct{ schema, given, want string }{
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
		a, err := wrap([]byte(c.given))
		if err != nil {
			t.Fatal(err)
		}
		bound, err := bindArguments("f", []apitype.Parameter{{Name: "x", Schema: json.RawMessage(c.schema)}}, []argument{a}, nil)
		if err != nil || string(bound[0].text) != c.want {
			t.Errorf("%s for %s: %+v %v", c.given, c.schema, bound, err)
		}
	}
}
