package webhook

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
)

// lookup finds values in a request. It parses the body only when a value is requested from it.
type lookup struct {
	header http.Header
	fields func() any
	err    error // from parsing the body
}

func newLookup(s Sender, h http.Header, data []byte) *lookup {
	l := &lookup{header: h}
	l.fields = sync.OnceValue(func() (fields any) {
		var body Body
		if body, l.err = s.Parse(h, data); body.JSON != nil {
			decoder := json.NewDecoder(bytes.NewReader(body.JSON))
			decoder.UseNumber() // large ids differ only in digits that a float64 drops
			l.err = decoder.Decode(&fields)
		}
		return fields
	})
	return l
}

// value returns the string or number at a location such as "header:X-Id" or "body:order.id", or "".
func (l *lookup) value(location string) string {
	kind, name, _ := strings.Cut(location, ":")
	if kind == "header" {
		return l.header.Get(name)
	}
	value := l.fields()
	for field := range strings.SplitSeq(name, ".") {
		object, _ := value.(map[string]any)
		value = object[field]
	}
	if number, ok := value.(json.Number); ok {
		return number.String()
	}
	text, _ := value.(string)
	return text
}

// digest hashes a delivery id to a short string. Digests are stored, so the algorithm must not
// change.
func digest(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}
