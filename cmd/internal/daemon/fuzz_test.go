package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// FuzzSettings parses an arbitrary configuration file. Any error message must name
// the file or the setting.
func FuzzSettings(f *testing.F) {
	f.Add("repo = [\"shop.flows\"]\nname = \"alpha\"\nhttp-port = 1000\ngossip_port = 1001\nreload = true\ndrain_timeout = \"7s\"\nprovides = [\"gpu\", \"region:eu\"]")
	f.Add("join = \"10.0.0.1:7946\"\nlimit = [\"memory=2G\"]\nresource = [\"gpu=2\", \"licence=0.5\"]\ndisk-reserve = \"1GiB\"\nblob-store = [\"s3://bucket/a\"]")
	f.Add("allow-origin = [\"https://*.example.com\"]\nbehind-proxy = [\"::1\"]\nconcurrency = 1.5\n[node]\nname = 7")
	f.Add("archive-after = \"-1s\"\nvoters = 2\nworkspace = \"a//b\"\nunknown = 1979-05-27T07:32:00Z")
	f.Fuzz(func(t *testing.T, text string) {
		file := filepath.Join(t.TempDir(), "node.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		s := newSettings()
		err := s.parse([]string{"--config", file}, environment(nil))
		wantMention := file
		if err == nil {
			err, wantMention = s.check(), "--"
		}
		if err != nil && !strings.Contains(err.Error(), wantMention) {
			t.Errorf("%q: %v", text, err)
		}
	})
}
