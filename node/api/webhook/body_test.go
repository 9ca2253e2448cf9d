package webhook

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// The keys of cached results depend on the exact encoding.
func TestQuoteEqualsMarshal(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "tea", strings.Repeat("<é\u2028\x00\"😀a", 30_000)} {
		if want, _ := json.Marshal(text); !bytes.Equal(quote(text), want) {
			t.Errorf("the encodings of %.20q differ", text)
		}
	}
}
