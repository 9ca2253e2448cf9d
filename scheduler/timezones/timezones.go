// Package timezones provides time zone rules: the built-in rules, or the system's rules if they are
// newer. In contrast, time.LoadLocation prefers the system's rules even if they are outdated.
//
// The rules are an immutable snapshot in memory, which only Refresh replaces. A process that never
// calls Refresh, such as a simulation, uses the built-in rules on every machine.
package timezones

import (
	"archive/zip"
	"bufio"
	"bytes"
	"cmp"
	_ "embed"
	"io/fs"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"time"
	_ "time/tzdata" // for time.Local on machines that set $TZ and have no database
)

// zoneinfoZip is written by generate.py. The IANA database is in the public domain.
//
//go:embed zoneinfo.zip
var zoneinfoZip []byte

// rules is one version of the database.
type rules struct {
	version string // such as 2026b
	zones   map[string]func() (*time.Location, error)
}

var builtIn = sync.OnceValue(func() *rules {
	archive, err := zip.NewReader(bytes.NewReader(zoneinfoZip), int64(len(zoneinfoZip)))
	if err != nil {
		panic(err) // the file is part of the program, and every test reads it
	}
	r := &rules{version: archive.Comment, zones: map[string]func() (*time.Location, error){}}
	for _, file := range archive.File {
		r.zones[file.Name] = sync.OnceValues(func() (*time.Location, error) { return readZone(archive, file.Name) })
	}
	return r
})

// system is nil unless the system's rules are newer than the built-in ones.
var system atomic.Pointer[rules]

func current() *rules { return cmp.Or(system.Load(), builtIn()) }

// Version returns the version of the rules in use, such as "2026b".
func Version() string { return current().version }

// Newer reports whether version a of the database is newer than b.
func Newer(a, b string) bool {
	year := func(version string) string { return version[:min(len(version), 4)] }
	return cmp.Or(cmp.Compare(year(a), year(b)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) > 0
}

// Load returns the zone with an IANA name. "" is UTC.
func Load(name string) (*time.Location, error) { return current().load(name) }

func (r *rules) load(name string) (*time.Location, error) {
	if zone := r.zones[name]; zone != nil && name != "UTC" {
		return zone()
	}
	// Zones that are newer than the program, and system-specific names such as posix/Europe/Berlin.
	return time.LoadLocation(name)
}

// Refresh switches to the system's rules if they are newer than the built-in ones. It reloads the
// rules only if their version has changed.
func Refresh() {
	dirs := []fs.FS{os.DirFS("/usr/share/zoneinfo"), os.DirFS("/usr/share/lib/zoneinfo"), os.DirFS("/etc/zoneinfo")}
	if dir := os.Getenv("ZONEINFO"); dir != "" { // as in package time
		dirs = append(dirs, os.DirFS(dir))
	}
	system.Store(newest(dirs, system.Load()))
}

// newest returns the newest rules in dirs, or nil if none are newer than the built-in ones. It
// returns loaded if that has the same version.
func newest(dirs []fs.FS, loaded *rules) *rules {
	var source fs.FS
	version := builtIn().version
	for _, dir := range dirs {
		if v := readVersion(dir); Newer(v, version) {
			source, version = dir, v
		}
	}
	if source == nil {
		return nil
	}
	if loaded != nil && loaded.version == version {
		return loaded
	}
	r := &rules{version: version, zones: map[string]func() (*time.Location, error){}}
	for name, fallback := range builtIn().zones {
		r.zones[name] = fallback // Debian ships old names such as US/Pacific in a separate package
		if zone, err := readZone(source, name); err == nil {
			r.zones[name] = func() (*time.Location, error) { return zone, nil }
		}
	}
	return r
}

var versionLine = regexp.MustCompile(`^(?:# version )?(\d{4}[a-z]+)`)

// readVersion returns the version of the database in a directory, or "" if it is not recorded.
func readVersion(dir fs.FS) string {
	for _, name := range []string{"tzdata.zi", "+VERSION", "version"} { // Linux, macOS, FreeBSD
		file, err := dir.Open(name)
		if err != nil {
			continue
		}
		line, _, _ := bufio.NewReader(file).ReadLine()
		_ = file.Close() // the file is read-only, so the error does not matter
		if match := versionLine.FindSubmatch(line); match != nil {
			return string(match[1])
		}
	}
	return ""
}

func readZone(dir fs.FS, name string) (*time.Location, error) {
	data, err := fs.ReadFile(dir, name)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(name, data)
}
