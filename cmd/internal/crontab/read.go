package crontab

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

// Source is a crontab to import.
type Source struct {
	File
	Name  string // file name, if there are several files
	User  string // the user whose lines to import; "" if the lines name no users
	owner string // if known from the file's location
}

// cronFile matches the file names that cron reads in a directory.
var cronFile = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// Read returns the crontabs in files and directories.
func (o *Importer) Read(names []string) (tabs []Source, err error) {
	var files []string
	for _, name := range names {
		entries, err := os.ReadDir(name)
		if err != nil { // probably a file; any other error is reported when it is read
			files = append(files, name)
		}
		for _, e := range entries {
			switch {
			case e.IsDir() || e.Name()[0] == '.':
			case cronFile.MatchString(e.Name()):
				files = append(files, filepath.Join(name, e.Name()))
			default:
				o.Notify("skipped %s: cron also ignores files with such names; pass the file explicitly to import it", filepath.Join(name, e.Name()))
			}
		}
	}
	for _, file := range files {
		t, err := o.readFile(file)
		if err != nil {
			return nil, err
		}
		if len(files) > 1 {
			t.Name = file
		}
		tabs = append(tabs, t)
	}
	return tabs, nil
}

func (o *Importer) readFile(file string) (t Source, err error) {
	var text string
	if file == "-" {
		text, err = o.Stdin()
	} else {
		text, err = decode.File(file)
	}
	if err != nil {
		return t, fmt.Errorf("failed to read the crontab: %w", err)
	}
	absPath, err := filepath.Abs(file)
	if err != nil {
		return t, err
	}
	if dir := filepath.Dir(absPath); dir == "/var/spool/cron" || dir == "/var/spool/cron/crontabs" {
		t.owner = filepath.Base(absPath)
	}
	system := absPath == "/etc/crontab" || filepath.Dir(absPath) == "/etc/cron.d" || o.User != ""
	t.File = Parse(text, system)
	if !system {
		if system, err = hasUserField(t.Jobs); err != nil {
			return t, err
		}
		if system {
			o.Notify("Each line specifies a user, as in /etc/cron.d.")
			t.File = Parse(text, true)
		}
	}
	if t.User = o.User; system && t.User == "" {
		current, err := user.Current()
		if err != nil {
			return t, fmt.Errorf("use --user to specify whose lines to import: %w", err)
		}
		t.User = current.Username
	}
	return t, nil
}
