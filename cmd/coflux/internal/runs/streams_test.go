package runs

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
)

func TestStreamPrintsOneItemPerLine(t *testing.T) {
	t.Parallel()
	for end, want := range map[string]string{
		`{"reason":"complete","error":null}`:  "",
		`{"reason":"abandoned","error":null}`: "the stream ended after 3 items: abandoned",
		`{"reason":"errored","error":{"type":"builtins.ValueError","message":"no more","frames":[]}}`: cli.ErrQuiet.Error(),
	} {
		pages := map[string]string{
			"0": `{"items":[],"next":0,"ended":null}`,
			"2": `{"items":[{"value":{"type":"raw","data":{"type":"dict","items":["a",[1,2]]},"references":[]}}],"next":3,"ended":null}`,
			"3": `{"items":[],"next":3,"ended":` + end + `}`,
		}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			from := r.URL.Query().Get("from")
			fmt.Fprint(w, pages[from])
			pages["0"] = `{"items":[{"value":{"type":"raw","data":"x","references":[]}},{"value":{"type":"raw","data":null,"references":[]}}],"next":2,"ended":null}`
		}))
		var stdout, stderr bytes.Buffer
		a := &cli.App{Stdout: &stdout, Stderr: &stderr}
		err := printStream(t.Context(), a, &client.Client{Base: node.URL, HTTPClient: node.Client()}, "W1", "R:1_0")
		if want == "" && err != nil || want != "" && (err == nil || err.Error() != want) {
			t.Errorf("%s: got %v, want %s", end, err, want)
		}
		if got := stdout.String(); got != "\"x\"\nnull\n{\"a\":[1,2]}\n" {
			t.Errorf("printed %q", got)
		}
		if errors.Is(err, cli.ErrQuiet) != (stderr.Len() > 0) {
			t.Errorf("%s: stderr: %q", end, stderr.String())
		}
		node.Close()
	}
	value := &client.Value{Type: "raw", Data: []byte(`{"type":"stream","id":"R:1_0"}`)}
	if got := resultStream(&client.Result{Type: client.ResultValue, Value: value}); got != "R:1_0" {
		t.Errorf("resultStream of a stream = %q", got)
	}
	value.Data = []byte(`{"type":"dict","items":[]}`)
	if got := resultStream(&client.Result{Type: client.ResultValue, Value: value}); got != "" {
		t.Errorf("resultStream of a dict = %q", got)
	}
}
