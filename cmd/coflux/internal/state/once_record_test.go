package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

func TestParseOnceKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\nb":                                   `[{a } {b }]`,
		"\ufeffKey,Value\r\na,ch_1\r\n,":         `[{a "ch_1"}]`,
		"key;value;\na;1,5;\n\nb;7;":             `[{a "1,5"} {b 7}]`,
		"a\t\nb\tx y":                            `[{a } {b "x y"}]`,
		`"a,b", "{""id"": 1}"`:                   `[{a,b {"id": 1}}]`,
		`a,{"id": 1}`:                            "line 1",
		"a\nb,1,2":                               "line 2: there are 3 columns",
		"a,12e3":                                 `[{a "12e3"}]`,
		"a,1\na,2":                               "another value in line 1",
		"a #Ann":                                 "may end with a comment",
		"a\t# Ann":                               "may end with a comment",
		"a # Ann":                                "may end with a comment",
		",1":                                     "the key is empty",
		"Order key,ID\ra,1\rb":                   `[{a 1} {b }]`,
		"charge:1.23458E+15":                     "has rounded",
		"key,value,status\na,1,paid\nb,2,Failed": `line 3 has the status "Failed"`,
		"a,1.23457E+11":                          "has rounded",
		"key\n":                                  "no keys",

		"```csv\nkey\na\n```": `[{a }]`,
		"# paid\n key | value\n-----+------\n a   | 1\n(1 row)": `[{a 1}]`,
		"pay|1\n#2,\"x\n# y\"": `[{pay|1 } {#2 "x\n# y"}]`,

		"value,key\nch_1,a":                          `[{a "ch_1"}]`,
		"date,Key,amount,Result\nx,a,5,7":            `[{a 7}]`,
		"date,key,amount\nx,a,5":                     `named "value"`,
		"order_id,charge_id\nA-17,ch_81":             `[{A-17 "ch_81"}]`,
		"Charges, May 3\n\nkey;value\na;1\nTotal;1":  `[{a 1}]`,
		"sep=;\nkey;value\na;1\nkey;value\nb;2":      `[{a 1} {b 2}]`,
		"a,1\nb,2\na,1":                              `[{a 1} {b 2}]`,
		"Paid orders\nkey\na\nTotal: 1":              `[{a }]`,
		"a\napi_key\ntotal:2026":                     `[{a } {api_key } {total:2026 }]`,
		"charge:1,key\ncharge:2,key":                 `[{charge:1 "key"} {charge:2 "key"}]`,
		"note,key,value\nx,charge:1\nTotal,charge:2": `[{charge:1 } {charge:2 }]`,
	} {
		keys, _, err := onceFile{templates: parseOnceTemplates([]string{"charge:{id}", "{id}"})}.parse(decode.Value(text))
		if got := fmt.Sprint(keys); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s and %v, want %s", text, got, err, want)
		}
	}
}

func TestOnceTemplateMismatches(t *testing.T) {
	t.Parallel()
	templates := parseOnceTemplates([]string{"charge:{order.id}", "mail:{to}:{day:%Y-%m}", "n{{{n:3d}}}", "setup.v1"})
	for key, want := range map[client.RecordedOnceKey]string{
		{Key: "charge:A-17"}:                   "",
		{Key: "charge:Joe Smith"}:              "",
		{Key: "charge:2026-01-01 10:00"}:       "",
		{Key: "mail:a@b.c:2026-01"}:            "",
		{Key: "n{  7}"}:                        "",
		{Key: "setup.v1"}:                      "",
		{Key: "setup-v1"}:                      `like "setup.v1"`,
		{Key: "A-17"}:                          `like "charge:A-17"`,
		{Key: "Charge:A-17"}:                   `like "charge:A-17"`,
		{Key: "charge: A-17"}:                  `like "charge:A-17"`,
		{Key: "charges:A-17"}:                  `like "charge:A-17"`,
		{Key: "charge:"}:                       `like "charge:1"`,
		{Key: "mail:joe"}:                      `once="mail:`,
		{Key: "charge:A-17 ch_81"}:             "with a comma",
		{Key: "ch_81", Value: `"charge:A-17"`}: "put the keys first",
	} {
		keys := []client.RecordedOnceKey{key}
		if got := templates.describeMismatches(keys); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%v: got %q, want %q", key, got, want)
		}
		if got := onceTemplates(nil).describeMismatches(keys); got != "" {
			t.Errorf("%v before the first deploy: %s", key, got)
		}
	}
}
