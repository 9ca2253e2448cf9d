package timezones

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"testing"
	"testing/fstest"
	"time"
)

func winterOffset(t *testing.T, r *rules, name string) int {
	t.Helper()
	zone, err := r.load(name)
	if err != nil {
		t.Fatal(err)
	}
	_, seconds := time.Date(2027, time.January, 5, 6, 0, 0, 0, zone).Zone()
	return seconds / 3600
}

func TestBuiltInRules(t *testing.T) {
	t.Parallel()
	for name := range builtIn().zones {
		if zone, err := Load(name); err != nil || zone.String() != name {
			t.Errorf("%s: %v, %v", name, zone, err)
		}
	}
	// British Columbia stopped changing its clocks in 2026.
	if got := winterOffset(t, builtIn(), "America/Vancouver"); got != -7 {
		t.Errorf("Vancouver has offset %d", got)
	}
	for _, name := range []string{"Mars/Base", "Europe", "../zoneinfo/UTC"} {
		if _, err := Load(name); err == nil {
			t.Errorf("%s was loaded", name)
		}
	}
}

func TestNewerRulesWin(t *testing.T) {
	t.Parallel()
	archive, err := zip.NewReader(bytes.NewReader(zoneinfoZip), int64(len(zoneinfoZip)))
	if err != nil {
		t.Fatal(err)
	}
	tokyo, err := fs.ReadFile(archive, "Asia/Tokyo")
	if err != nil {
		t.Fatal(err)
	}
	// fakeDatabase returns a database in which Berlin has Tokyo's rules and the file for Paris is
	// corrupt.
	fakeDatabase := func(file, version string) fs.FS {
		return fstest.MapFS{file: {Data: []byte(version)}, "Europe/Berlin": {Data: tokyo}, "Europe/Paris": {}}
	}
	for _, version := range []string{"# version 2025b\n", "# version " + Version(), "# version unknown", ""} {
		if r := newest([]fs.FS{fakeDatabase("tzdata.zi", version)}, nil); r != nil {
			t.Errorf("%q was preferred over %s", version, Version())
		}
	}
	dirs := []fs.FS{fakeDatabase("+VERSION", "2098z\n"), fakeDatabase("tzdata.zi", "# version 2099a-rearguard\n"), fakeDatabase("version", "2097a")}
	r := newest(dirs, nil)
	if r.version != "2099a" || winterOffset(t, r, "Europe/Berlin") != 9 || winterOffset(t, r, "Europe/Paris") != 1 || winterOffset(t, r, "US/Eastern") != -5 {
		t.Errorf("wrong rules loaded (version %s)", r.version)
	}
	if newest(dirs, r) != r || newest(dirs[:1], r).version != "2098z" {
		t.Error("the rules must be reloaded if and only if their version changes")
	}
	if !Newer("2026za", "2026z") || Newer("2025za", "2026a") {
		t.Error("versions after z are out of order")
	}
}
