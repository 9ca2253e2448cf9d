package resolve

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Wheels from a private registry are downloaded with the credentials that uv would use, wherever
// they are configured. No other host receives them.
func TestWheelsFromPrivateRegistries(t *testing.T) {
	content := []byte("a wheel")
	sum := sha256.Sum256(content)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "joe" || password != "s/ecret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = w.Write(content)
	}))
	defer registry.Close()
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("another host received the credentials")
		}
	}))
	defer other.Close()
	indexURL, withCredentials := registry.URL+"/simple", strings.Replace(registry.URL, "://", "://joe:s%2Fecret@", 1)+"/simple"
	netrc := "machine 127.0.0.1 login joe password s/ecret\n"
	for _, c := range []struct {
		name              string
		env, files        map[string]string
		packages, wantErr string
	}{
		{name: "none", wantErr: "401"},
		{name: "an environment variable", env: map[string]string{"UV_INDEX": withCredentials}},
		{name: "requirements.txt", packages: "--extra-index-url " + withCredentials + "\nshop\n"},
		{name: "a variable in requirements.txt", packages: "-i " + strings.Replace(withCredentials, "s%2Fecret", "${SHOP_PASSWORD}", 1), env: map[string]string{"SHOP_PASSWORD": "s%2Fecret"}},
		{name: "a named index", env: map[string]string{"UV_INDEX_MY_SHOP_USERNAME": "joe", "UV_INDEX_MY_SHOP_PASSWORD": "s/ecret"},
			files: map[string]string{"pyproject.toml": "[[tool.uv.index]]\nname = \"my-shop\"\nurl = \"" + indexURL + "\"\n"}},
		{name: "an index named in a variable", env: map[string]string{"UV_INDEX": "shop=" + indexURL, "UV_INDEX_SHOP_USERNAME": "joe", "UV_INDEX_SHOP_PASSWORD": "s/ecret"}},
		{name: ".netrc", files: map[string]string{"netrc": netrc}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("NETRC", filepath.Join(dir, "netrc"))
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			for name, content := range c.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			out, err := os.Create(filepath.Join(dir, "wheel"))
			if err != nil {
				t.Fatal(err)
			}
			defer out.Close()
			w := Wheel{Name: "shop.whl", Key: hex.EncodeToString(sum[:]), Sources: []string{registry.URL + "/files/shop.whl"}, creds: findCredentials(uvTool{dir: dir}, []byte(c.packages))}
			err = w.Download(t.Context(), out)
			if (err == nil) != (c.wantErr == "") || err != nil && !strings.Contains(err.Error(), c.wantErr) {
				t.Error(err)
			}
			if c.files["netrc"] == "" { // netrc entries do not include a port
				w.Sources = []string{other.URL}
				_ = w.Download(t.Context(), out)
			}
		})
	}
}
