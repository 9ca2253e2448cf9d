package webhook

import (
	"bytes"
	"encoding/json"
	"errors"
	"mime/multipart"
	"net/url"
	"testing"
	"unicode/utf8"
)

const formMediaType = "application/x-www-form-urlencoded"

// FuzzParse parses arbitrary bodies. The result must be JSON in UTF-8, have every value of a form,
// and be the same for a redelivery.
func FuzzParse(f *testing.F) {
	f.Add("application/json", []byte("\uFEFF"+`{"id":12345678901234567890,"a":[null,"\ud800"]}`), false)
	f.Add("", []byte(`"text"`), false)
	f.Add("text/plain; charset=utf-16", []byte("\xff\xfea\x00"), false)
	f.Add(formMediaType, []byte("id=1&a=x;y&a=%E4&_charset_=latin1"), false)
	f.Add(formMediaType+"; charset=latin1", []byte("%E4=1&%C3%A4=2"), false) // one name in two encodings
	f.Add(formMediaType, []byte(`payload={"id":"a"}`), true)
	f.Add("multipart/form-data; boundary=b", []byte("--b\r\nContent-Disposition: form-data; name=id\r\nContent-Type: text/plain; charset=latin1\r\n\r\n\xe4\r\n--b--\r\n"), false)
	f.Fuzz(func(t *testing.T, contentType string, data []byte, fromSlack bool) {
		header, sender := newHeader("Content-Type", contentType), Sender{}
		if fromSlack {
			sender.Preset = slack
		}
		body, err := sender.Parse(header, data)
		if again, againErr := sender.Parse(header, data); !bytes.Equal(again.JSON, body.JSON) || (againErr == nil) != (err == nil) {
			t.Fatalf("first %s, %v, and then %s, %v", body.JSON, err, again.JSON, againErr)
		}
		if err != nil || len(bytes.TrimSpace(bytes.TrimPrefix(data, []byte("\uFEFF")))) == 0 {
			if body.JSON != nil || body.Form != nil {
				t.Errorf("an invalid or empty body is parsed as %q", body)
			}
			return
		}
		if !json.Valid(body.JSON) || !utf8.Valid(body.JSON) {
			t.Errorf("not JSON in UTF-8: %q", body.JSON)
		}
		if sent, err := parseForm(data); err == nil && isForm(header) && body.Form != nil && countValues(body.Form) != countValues(sent) {
			t.Errorf("the form %q is parsed as %q", sent, body.Form)
		}
	})
}

func countValues(form url.Values) (n int) {
	for _, values := range form {
		n += len(values)
	}
	return n
}

// FuzzFieldRoundTrip sends a field as JSON and in both kinds of forms. Each must result in the same
// event key and delivery id.
func FuzzFieldRoundTrip(f *testing.F) {
	f.Add("order-7")
	f.Add("\uFEFF ä&b=%;+{id}\"\r\n--\x00")
	f.Fuzz(func(t *testing.T, value string) {
		if value == "" || !utf8.ValidString(value) {
			return
		}
		var parts bytes.Buffer
		w := multipart.NewWriter(&parts)
		object, err := json.Marshal(map[string]string{"id": value})
		if err := errors.Join(err, w.WriteField("id", value), w.Close()); err != nil {
			t.Fatal(err)
		}
		for contentType, data := range map[string][]byte{
			"application/json":      object,
			formMediaType:           []byte("id=" + url.QueryEscape(value)),
			w.FormDataContentType(): parts.Bytes(),
		} {
			header, sender := newHeader("Content-Type", contentType), Sender{ID: "body:id"}
			if key, err := sender.EventKey("paid:{id}", header, data); err != nil || key != "paid:"+value {
				t.Errorf("%s: event key %q, %v", contentType, key, err)
			}
			if delivery, err := sender.Identify(header, data); err != nil || delivery.ID != digest(value) {
				t.Errorf("%s: delivery %+v, %v", contentType, delivery, err)
			}
		}
	})
}
