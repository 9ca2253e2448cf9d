package client

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// stubClient returns a client for a fake node that responds to every request with reply, and a
// channel that receives the body of the first request.
func stubClient(t *testing.T, reply string) (*Client, <-chan []byte) {
	bodies := make(chan []byte, 1)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- body
		_, _ = io.WriteString(w, reply)
	}))
	t.Cleanup(node.Close)
	return &Client{Base: node.URL}, bodies
}

func TestBound(t *testing.T) {
	c, _ := stubClient(t, `{"db":{"limit":5,"rate":"9/m","declared":[{"limit":3}],"set":{"rate":"10/m"}},"idle":{}}`)
	doc, err := c.Concurrency(t.Context(), "W1")
	if err != nil {
		t.Fatal(err)
	}
	db := doc.Value["db"]
	got, err := json.Marshal([]Bound{db.Bound, db.Declared[0].Bound, db.Set.Bound, doc.Value["idle"].Bound})
	const want = `[{"limit":5,"rate":"9/m"},{"limit":3,"rate":null},{"limit":null,"rate":"10/m"},{"limit":null,"rate":null}]`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestManifest(t *testing.T) {
	c, _ := stubClient(t, `{"shop":{"ship":{"parameters":[{"name":"order"}],"limits":{"cpu":60}}}}`)
	var doc Document[map[string]map[string]Manifest]
	doc, err := c.Manifests(t.Context(), "W1")
	if m := doc.Value["shop"]["ship"]; err != nil || len(m.Parameters) != 1 || m.Limits == nil || m.Limits.CPU != 60 {
		t.Errorf("got %+v, %v", m, err)
	}
}

func TestPackAfterMs(t *testing.T) {
	for _, reply := range []string{`{"archiveAfterMs":7}`, `{"packAfterMs":7}`} {
		c, _ := stubClient(t, reply)
		if doc, err := c.History(t.Context()); err != nil || doc.Value.PackAfterMs != 7 || doc.Value.ArchiveAfterMs != 7 {
			t.Errorf("%s: got %+v, %v", reply, doc.Value, err)
		}
	}
	for want, change := range map[int64]HistoryChange{
		7: {PackAfterMs: new(int64(7))},
		0: {PackAfterMs: new(int64(7)), ArchiveAfterMs: new(int64(0))},
	} {
		c, bodies := stubClient(t, "{}")
		if err := c.SetHistory(t.Context(), change); err != nil {
			t.Fatal(err)
		}
		var sent struct{ ArchiveAfterMs *int64 }
		if body := <-bodies; json.Unmarshal(body, &sent) != nil || sent.ArchiveAfterMs == nil || *sent.ArchiveAfterMs != want {
			t.Errorf("sent %s, want archiveAfterMs %d", body, want)
		}
	}
}
