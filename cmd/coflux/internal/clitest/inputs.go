package clitest

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
)

// fakeInputs are the inputs that the fake node serves.
var fakeInputs = map[string]string{
	"Rask/i1": `{"key":"ship","template":"Ship **{order}** ({{n}}, {{{n}}}) to {nobody}?","placeholders":{"order":{"type":"raw","data":"box \u001b[31m","references":[]},
		"n":{"type":"raw","data":2.0,"references":[]}},"schema":"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"integer\"}}}","initial":{"a":1.0},
		"title":"Ship it?","actions":["Ship","Keep"],"requires":{"team":["eu","us"]},"createdAt":1795417523551,"response":null}`,
	"Rask/i2": `{"key":null,"template":"Go on?","placeholders":{},"schema":null,"initial":null,"title":null,"actions":null,"requires":{},
		"createdAt":1795417523551,"response":{"type":"value","createdAt":1795417525552,"createdBy":null,"value":{"a":[1.50,false]}}}`,
	"Rask/i3": `{"key":null,"template":"Go on?","placeholders":{},"schema":null,"initial":null,"title":null,"actions":null,"requires":{},
		"createdAt":1795417523551,"response":{"type":"value","createdAt":1795417525552,"createdBy":null}}`,
	"Rask/i5": `{"template":"How long?","placeholders":{},"schema":"{\"type\":\"string\"}","createdAt":1795417523551,"response":null}`,
	"Rask/i4": `{"key":null,"template":"Go on?\nReally?","placeholders":{},"schema":null,"initial":null,"title":null,"actions":null,"requires":{},
		"createdAt":1795417523551,"response":{"type":"dismissed","createdAt":1795417525552,"createdBy":null}}`,
}

func (n *FakeNode) input(w http.ResponseWriter, r *http.Request) {
	var body struct{ InputID string }
	_ = json.NewDecoder(r.Body).Decode(&body)
	doc, ok := fakeInputs[body.InputID]
	if !ok {
		Refuse(w, 404, `{"error":"not_found","message":""}`)
		return
	}
	_, _ = io.WriteString(w, doc)
}

// resolveInput accepts any response except a string for Rask/i1, and any response for Rask/i5. The
// other inputs have already been answered or dismissed.
func (n *FakeNode) resolveInput(w http.ResponseWriter, r *http.Request) {
	var body map[string]json.RawMessage
	_ = json.NewDecoder(r.Body).Decode(&body)
	if len(body["requestId"]) != 28 {
		Refuse(w, 400, `{"error":"bad_request","message":"no request id"}`)
		return
	}
	delete(body, "requestId")
	text, _ := json.Marshal(body)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed = append(n.changed, strings.TrimPrefix(r.URL.Path, "/api/")+" "+string(text))
	switch id := string(body["inputId"]); {
	case id == `"Rask/i1"` && strings.HasPrefix(string(body["value"]), `"`):
		Refuse(w, 422, `{"error":"validation_failed","message":"","details":"type"}`)
	case id == `"Rask/i1"` || id == `"Rask/i5"`:
		_, _ = io.WriteString(w, "{}")
	case fakeInputs[strings.Trim(id, `"`)] != "":
		Refuse(w, 409, `{"error":"already_responded","message":""}`)
	default:
		Refuse(w, 404, `{"error":"not_found","message":""}`)
	}
}
