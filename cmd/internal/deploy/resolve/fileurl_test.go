package resolve

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"testing"
)

func TestPathOfURL(t *testing.T) {
	for _, c := range []struct{ url, goos, want string }{
		{"file:///Z:/my%20wheels/a.whl", "windows", "Z:/my wheels/a.whl"},
		{"file://localhost/c%3A/a.whl", "windows", "c:/a.whl"},
		{"file://server/share/a.whl", "windows", "//server/share/a.whl"},
		{fileURL("//server/share/a.whl"), "windows", "//server/share/a.whl"},
		{fileURL("Z:/a#1.whl"), "windows", "Z:/a#1.whl"},
		{"file:///Z:/a.whl", "linux", "/Z:/a.whl"},
		{"file://localhost/wheels/a.whl", "darwin", "/wheels/a.whl"},
	} {
		u, err := url.Parse(c.url)
		if err != nil {
			t.Fatal(err)
		}
		if got := pathOfURL(u, c.goos); got != c.want {
			t.Errorf("%s on %s: got %s, want %s", c.url, c.goos, got, c.want)
		}
	}
}

func TestDownloadFromFileURL(t *testing.T) {
	dir := t.TempDir()
	file, content := filepath.Join(dir, "a 1%.whl"), []byte("wheel")
	dst, err := os.Create(filepath.Join(dir, "copy"))
	if err != nil {
		t.Fatal(err)
	}
	defer dst.Close()
	w := Wheel{Name: "a", Key: hashOf(content), Sources: []string{fileURL(file)}}
	if err := w.Download(t.Context(), dst); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: got %v", err)
	}
	if err := errors.Join(os.WriteFile(file, content, 0o644), w.Download(t.Context(), dst)); err != nil {
		t.Error(err)
	}
}
