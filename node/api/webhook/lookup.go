package webhook

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/tidwall/gjson"
)

// lookup finds values in a request. It parses the body only when a value is requested from it.
type lookup struct {
	header http.Header
	body   func() gjson.Result
	err    error // from parsing the body
}

func newLookup(s Sender, h http.Header, data []byte) *lookup {
	l := &lookup{header: h}
	l.body = sync.OnceValue(func() gjson.Result {
		var body Body
		body, l.err = s.Parse(h, data)
		return fields.View(body.JSON)
	})
	return l
}

// value returns the string or number at a location such as "header:X-Id" or "body:order.id", or "".
func (l *lookup) value(location string) string {
	kind, name, _ := strings.Cut(location, ":")
	if kind == "header" {
		return l.header.Get(name)
	}
	value := l.body()
	for field := range strings.SplitSeq(name, ".") {
		value = fields.Member(value, field)
	}
	if value.Type == gjson.Number {
		return value.Raw // large ids differ only in digits that a float64 drops
	}
	text, _ := fields.Unquote([]byte(value.Raw))
	return text
}

// digest hashes a delivery id to a short string. Digests are stored, so the algorithm must not
// change.
func digest(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:16])
}
