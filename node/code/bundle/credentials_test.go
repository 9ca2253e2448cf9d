package bundle

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/coflux-mesh/coflux/consensus/trust"
)

func findIn(t *testing.T, files map[string]string, o Options) []Credentials {
	t.Helper()
	b, err := Pack(project(t, files), o)
	if err != nil {
		t.Fatal(err)
	}
	found, err := FindCredentials(bytes.NewReader(b.Content))
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestTokenIsFoundAnywhere(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	files, want := map[string]string{}, map[string]string{}
	for i := range 40 {
		name, token := fmt.Sprint("file", i), trust.NewToken([]string{trust.APIPrefix, trust.JoinPrefix}[i%2], trust.Fingerprint{}).Text()
		text := "x" + token + "x"
		if i%3 == 0 {
			text = strings.Join(strings.Split(text, ""), "\x00") // UTF-16
		}
		files[name], want[name] = strings.Repeat(".", max(0, i%4*scanBlockBytes-random.IntN(150)))+text, token
	}
	for _, c := range findIn(t, files, Options{}) {
		if slices.Equal(c.Tokens, []string{want[c.Path]}) {
			delete(want, c.Path)
		}
	}
	if len(want) > 0 {
		t.Errorf("not found: %v", want)
	}
}

func TestCredentialFiles(t *testing.T) {
	t.Parallel()
	files := map[string]string{"coflux.toml": `token = "of my choice"`, "sub/coflux.toml": `token = "my-super-token"`, "prod.env": "A=1", ".netrc": "machine",
		"id": "-----BEGIN OPENSSH PRIVATE KEY-----", "empty.env": "", "shop.py": "PRIVATE KEY cflx_short"}
	got := fmt.Sprint(findIn(t, files, Options{Include: []string{"sub/coflux.toml"}}))
	if want := "[{.netrc [] [] true} {id [] [] true} {prod.env [] [] true} {sub/coflux.toml [] [my-super-token] false}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if _, err := FindCredentials(strings.NewReader("not a bundle")); err != nil {
		t.Error(err)
	}
	if _, err := FindCredentials(iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader("\x28\xb5\x2f\xfd")))); err == nil {
		t.Error("a failed read looks like a bundle without tokens")
	}
}
