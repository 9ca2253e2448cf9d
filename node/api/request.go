package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/oklog/ulid/v2"
)

// form is what a text in a request may be, as a pattern and in words.
type form struct {
	*regexp.Regexp
	words string
}

var (
	moduleName = form{regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*(\.[A-Za-z_][A-Za-z0-9_]*)*$`), "the name of a module, as in an import statement"}
	targetName = form{regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`), "a name of letters, digits, _ and -"}
	// plainText is a key or name given by a client, longText something that may be longer.
	plainText = form{regexp.MustCompile(`^[^\x00-\x1f\x7f]{1,200}$`), "a text without line breaks and other control characters"}
	longText  = form{regexp.MustCompile(`^[^\x00-\x1f\x7f]+$`), plainText.words}
)

// maxName bounds names of modules and targets.
const maxName = 100

// body is a JSON object, field by field, with what is wrong with it.
type body struct {
	fields    map[string]json.RawMessage
	details   map[string]string // by field, as codes for programs
	sentences map[string]string // the same for people
}

// readBody reads the object that a request carries.
func readBody(w http.ResponseWriter, r *http.Request) (*body, error) {
	data, err := io.ReadAll(r.Body)
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, err
	case err != nil:
		w.Header().Set("Connection", "close") // the rest of the body is not waited for
		return nil, &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the body did not arrive"}
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // set by guarded
	r.Body = io.NopCloser(bytes.NewReader(data))                   // for passOn
	b, err := parseBody(data)
	if err == nil {
		noteOf(r).read(b)
	}
	return b, err
}

func newBody(fields map[string]json.RawMessage) *body {
	return &body{fields: fields, details: map[string]string{}, sentences: map[string]string{}}
}

func parseBody(data []byte) (*body, error) {
	b := newBody(nil)
	if err := json.Unmarshal(data, &b.fields); err != nil || b.fields == nil {
		return nil, &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the body is not a JSON object", Details: "invalid_json"}
	}
	return b, nil
}

// has tells whether a field is there and not null.
func (b *body) has(field string) bool {
	raw, ok := b.fields[field]
	return ok && string(raw) != "null"
}

// wrong notes what is wrong with a field, as a code and in a sentence.
func (b *body) wrong(field, code, sentence string) {
	b.details[field], b.sentences[field] = code, sentence
}

// missing notes that a field is not there.
func (b *body) missing(field string) { b.wrong(field, "required", field+" is missing") }

// takes notes that a field has something else than it takes.
func (b *body) takes(field, what string) { b.wrong(field, "invalid", field+" takes "+what) }

// into decodes a field that may be left out.
func (b *body) into(field string, out any) {
	if !b.has(field) {
		return
	}
	err := json.Unmarshal(b.fields[field], out)
	var kind *json.UnmarshalTypeError
	switch {
	case errors.As(err, &kind):
		b.takes(field, kindInWords(kind.Type))
		if kind.Field != "" {
			b.sentences[field] = field + ": " + kind.Field + " takes " + kindInWords(kind.Type)
		}
	case err != nil:
		b.wrong(field, "invalid", field+": "+err.Error())
	}
}

// kindInWords says which JSON becomes a value of a type.
func kindInWords(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return kindInWords(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a text"
	case reflect.Float64:
		return "a number"
	case reflect.Slice:
		return "a list"
	case reflect.Map, reflect.Struct:
		return "an object"
	}
	return "a whole number"
}

// required gives a text that must be there and have the form.
func (b *body) required(field string, as form, limit int) string {
	if !b.has(field) || string(b.fields[field]) == "false" {
		b.missing(field)
		return ""
	}
	return b.text(field, as, limit)
}

// text gives a text that may be left out.
func (b *body) text(field string, as form, limit int) (text string) {
	if !b.has(field) {
		return ""
	}
	b.into(field, &text)
	if b.details[field] == "" && (len(text) > limit || !as.MatchString(text)) {
		b.takes(field, fmt.Sprintf("%s, of 1 to %d bytes", as.words, limit))
	}
	return text
}

// requestID gives the client's id of the request, "" when it gave none.
func (b *body) requestID() (id string) {
	b.into("requestId", &id)
	if _, err := ulid.ParseStrict(id); b.has("requestId") && err != nil {
		b.takes("requestId", "a ULID, such as "+ulid.Make().String()+"; make one for each change, and send the change again with the same one")
	}
	return id
}

// maxMillis bounds delays and timeouts: a hundred years.
const maxMillis = 100 * 365 * 24 * 3600 * 1000

// isMillis tells whether a number can be a time in milliseconds, and inMillis says it.
func isMillis(n int64) bool { return n >= 0 && n <= maxMillis }

const inMillis = "milliseconds, from 0 to a hundred years"

// millis gives a whole number of milliseconds, 0 when it is left out.
func (b *body) millis(field string) (ms int64) {
	b.into(field, &ms)
	return b.checkMillis(field, ms)
}

// checkMillis gives ms, and notes it if it can be no time.
func (b *body) checkMillis(field string, ms int64) int64 {
	if !isMillis(ms) {
		b.takes(field, inMillis)
	}
	return ms
}

// maxSentences is how much a refusal says of a body at once.
const maxSentences = 5

// err is the refusal for what was noted.
func (b *body) err() error {
	if len(b.details) == 0 {
		return nil
	}
	var said []string
	for _, field := range slices.Sorted(maps.Keys(b.sentences)) {
		said = append(said, b.sentences[field])
	}
	if more := len(said) - maxSentences; more > 0 {
		said = append(said[:maxSentences], fmt.Sprintf("and %d more, which the details name", more))
	}
	return &apitype.Error{Code: scheduler.CodeBadRequest, Message: strings.Join(said, "; "), Details: b.details}
}

// number reads a whole number from the query.
func number(r *http.Request, name string, fallback, least, most int64) (int64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, invalid(name, "invalid", "parameter "+name+" takes a whole number of "+
			strconv.FormatInt(least, 10)+" to "+strconv.FormatInt(most, 10))
	}
	return n, nil
}

// query gives a parameter that must be there.
func query(r *http.Request, name string) (string, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return "", invalid(name, "required", "parameter "+name+" is missing")
	}
	return v, nil
}

// decideFor submits a request in the name of the client, waits for the decision, and notes its index in the headers of the reply.
func (s *Server) decideFor(w http.ResponseWriter, r *http.Request, req scheduler.Request) (scheduler.Answer, error) {
	ctx, cancel := context.WithTimeout(r.Context(), decideTime)
	defer cancel()
	if _, proven := req.(*scheduler.CallWebhook); !proven { // which has a secret in the place of a principal
		req = &scheduler.Asked{By: PrincipalOf(ctx), Request: req}
	}
	reply, err := s.State.Decide(ctx, req)
	if errors.Is(err, context.DeadlineExceeded) && r.Context().Err() == nil {
		return scheduler.Answer{}, &apitype.Error{Code: apitype.CodeNoQuorum, Message: "no majority of the voting nodes decided on this in time; it may still be decided",
			Hint: "repeat it with the same requestId"}
	}
	if err != nil {
		return scheduler.Answer{}, err
	}
	if reply.Err != nil {
		return scheduler.Answer{}, reply.Err
	}
	w.Header().Set("Coflux-Index", strconv.FormatUint(reply.Index, 10))
	noteOf(r).answered(reply.Answer)
	return reply.Answer, nil
}

// decideOnce is decideFor for a request that must not be decided twice. If the client gave no id, the node makes one. Log time can be so far from this
// machine's clock that a fresh id counts as expired: then the node makes another one from log time.
func (s *Server) decideOnce(w http.ResponseWriter, r *http.Request, req scheduler.Request, id *string) (scheduler.Answer, error) {
	if *id != "" {
		return s.decideFor(w, r, req)
	}
	*id = ulid.Make().String()
	noteOf(r).about("requestId", *id)
	answer, err := s.decideFor(w, r, req)
	var refused *scheduler.Error
	if !errors.As(err, &refused) || refused.Code != scheduler.CodeExpired {
		return answer, err
	}
	at, perr := strconv.ParseUint(refused.Details["logTime"], 10, 64)
	if perr != nil {
		return answer, err
	}
	*id = ulid.MustNew(min(at, ulid.MaxTime()), rand.Reader).String()
	noteOf(r).about("requestId", *id)
	return s.decideFor(w, r, req)
}
