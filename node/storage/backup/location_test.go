package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLocations(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if exists, err := Exists(t.Context(), file); exists || err != nil {
		t.Error(exists, err)
	}
	if _, err := Open(t.Context(), file); err == nil || !strings.Contains(err.Error(), "cannot read the backup") {
		t.Error(err)
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if exists, err := Exists(t.Context(), file); !exists || err != nil {
		t.Error(exists, err)
	}
	for _, location := range []string{"s3://bucket", "s3://bucket/", "s3://bucket/dir/"} {
		if _, err := Open(t.Context(), location); err == nil || !strings.Contains(err.Error(), "does not name an object") {
			t.Errorf("%s: %v", location, err)
		}
	}
	for _, endpoint := range []string{"s3.example.com", "ftp://s3.example.com", "https://"} {
		t.Setenv("AWS_ENDPOINT_URL", endpoint)
		if _, err := Open(t.Context(), "s3://bucket/key"); err == nil || !strings.Contains(err.Error(), "AWS_ENDPOINT_URL is not a valid URL") {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}
