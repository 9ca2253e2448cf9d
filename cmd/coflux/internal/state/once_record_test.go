package state

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseOnceKeys(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a\nb":                           `[{a } {b }]`,
		"\ufeffKey,Value\r\na,ch_1\r\n,": `[{a "ch_1"}]`,
		"key;value;\na;1,5;\n\nb;7;":     `[{a "1,5"} {b 7}]`,
		"a\t\nb\tx y":                    `[{a } {b "x y"}]`,
		`"a,b", "{""id"": 1}"`:           `[{a,b {"id": 1}}]`,
		`a,{"id": 1}`:                    "line 1",
		"a\nb,1,2":                       "line 2: there are 3 columns",
		"a,12e3":                         `[{a "12e3"}]`,
		"a\na":                           "also in line 1",
		",1":                             "the key is empty",
		"caf\xe9":                        "not UTF-8",
		"Order key,ID\ra,1\rb":           `[{a 1} {b }]`,
		"a,1.23457E+11":                  "has rounded",
		"key\n":                          "no keys",
	} {
		keys, err := parseOnceKeys([]byte(text), "")
		if got := fmt.Sprint(keys); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s and %v, want %s", text, got, err, want)
		}
	}
}
