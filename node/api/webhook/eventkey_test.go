package webhook

import (
	"strings"
	"testing"
)

func TestEventKey(t *testing.T) {
	t.Parallel()
	const json, form = "application/json", "application/x-www-form-urlencoded"
	for _, c := range []struct{ template, contentType, body, want, wantErr string }{
		{"done", json, ``, "done", ""},
		{"{type}:{order.id}", json, `{"type":"paid","order":{"id":12345678901234567890}}`, "paid:12345678901234567890", ""},
		{"{a}{b}", json, `{"a":"{b}","b":"x"}`, "{b}x", ""},
		{"paid:{id}", form, `id=7`, "paid:7", ""},
		{"paid:{order.id}", json, `{"order":7}`, "", "field order.id"},
		{"paid:{id}", json, `{"id":null}`, "", "field id"},
		{"paid:{id}", json, `{"id":""}`, "", "field id"},
		{"paid:{id}", json, `{"id":`, "", "not JSON"},
	} {
		key, err := Sender{}.EventKey(c.template, newHeader("Content-Type", c.contentType), []byte(c.body))
		if (err != nil) != (c.wantErr != "") || err == nil && key != c.want || err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s with %s: got %q and %v, want %q and %q", c.template, c.body, key, err, c.want, c.wantErr)
		}
	}
	for _, template := range []string{"{", "a}", "{}", "{a..b}", "{{a}}", "{a b}"} {
		if CheckKeyTemplate(template) == nil {
			t.Errorf("invalid template %s was accepted", template)
		}
	}
}
