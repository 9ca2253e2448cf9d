package node

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/testkit"
)

// rawBundle builds a bundle from the headers without validating them.
func rawBundle(t *testing.T, headers ...tar.Header) []byte {
	t.Helper()
	var out bytes.Buffer
	tw := tar.NewWriter(&out)
	for _, header := range headers {
		content := []byte(header.Linkname)
		if header.Typeflag = tar.TypeReg; strings.HasSuffix(header.Name, "link") {
			header.Typeflag = tar.TypeSymlink
		} else {
			header.Linkname, header.Size = "", int64(len(content))
		}
		if err := tw.WriteHeader(&header); err != nil {
			t.Fatal(err)
		}
		if _, err := tw.Write(content); header.Typeflag == tar.TypeReg && err != nil {
			t.Fatal(err)
		}
	}
	if err := tw.Close(); err != nil {
		t.Fatal(err)
	}
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	return encoder.EncodeAll(out.Bytes(), nil)
}

// Every problem that a client can fix is reported with an explanatory message.
func TestDeploymentErrors(t *testing.T) {
	t.Parallel()
	n := startNode(t, "one", func(c *config.Config) {})
	testkit.Eventually(t, 30*time.Second, "the node has a workspace", func() bool { return n.modules.ServedWorkspace(n.store.View()) != "" })
	code := func(source string) []byte { return rawBundle(t, tar.Header{Name: "shop.py", Linkname: source}) }
	good := code("from coflux import task\n\n@task()\ndef pay(): ...\n")
	for name, tt := range map[string]struct {
		bundle      []byte
		environment string
		want        string
	}{
		"a path outside the bundle":             {rawBundle(t, tar.Header{Name: "../evil.py"}), "null", `the path \"../evil.py\", which points outside`},
		"a link that points outside the bundle": {rawBundle(t, tar.Header{Name: "link", Linkname: t.TempDir()}), "null", `the link \"link\" in the bundle points outside`},
		"a truncated bundle":                    {good[:len(good)/2], "null", "is corrupt"},
		"not a bundle":                          {[]byte("import coflux"), "null", "is corrupt"},
		"a missing module":                      {rawBundle(t, tar.Header{Name: "other.py"}), "null", "shop"},
		"a syntax error in the code":            {code("def pay(:"), "null", "shop.py"},
		"the import kills the process":          {code("import os; os._exit(3)"), "null", "shop"},
		"the import exits":                      {code("raise SystemExit(3)"), "null", "shop"},
		"an invalid environment":                {good, "5", "environment"},
		"an empty environment":                  {good, "{}", "no packages for Python"},
		"an invalid wheel name":                 {good, `{"targets":[{"python":"PYTHON","platform":"PLATFORM","tool":0}],"blobs":["x"],"names":["x"]}`, "not the name of a wheel"},
	} {
		key := blob.KeyOf(tt.bundle)
		send := func(method, path, body string) (int, string) {
			r, err := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			respBody, _ := io.ReadAll(resp.Body)
			return resp.StatusCode, string(respBody)
		}
		if status, body := send("PUT", "/blobs/"+key, string(tt.bundle)); status != 204 {
			t.Fatal(status, body)
		}
		python := n.pool.Interpreter()
		environment := strings.NewReplacer("PYTHON", python.Release(), "PLATFORM", python.Platform).Replace(tt.environment)
		request, _ := json.Marshal(map[string]any{"workspaceId": n.modules.ServedWorkspace(n.store.View()), "name": "shop", "bundle": key, "modules": []string{"shop"}, "environment": json.RawMessage(environment)})
		status, body := send("POST", "/api/deploy", string(request))
		if status < 400 || status >= 500 || !strings.Contains(body, tt.want) {
			t.Errorf("%s: %d %s", name, status, body)
		}
	}
}
