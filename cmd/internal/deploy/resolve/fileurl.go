package resolve

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

func fileURL(file string) string {
	return (&url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(file), "/")}).String()
}

// pathOfURL returns the slash-separated path that a file URL names on the system goos.
func pathOfURL(u *url.URL, goos string) string {
	isRemote := u.Host != "" && u.Host != "localhost"
	if isRemote && goos == "windows" {
		return "//" + u.Host + u.Path
	}
	return trimSlashBeforeDrive(u.Path, goos)
}

var slashBeforeDrive = regexp.MustCompile(`^/[A-Za-z]:[/\\]`)

// trimSlashBeforeDrive turns /C:/wheels, which is the path in a file URL, into C:/wheels on Windows.
func trimSlashBeforeDrive(name, goos string) string {
	if goos == "windows" && slashBeforeDrive.MatchString(name) {
		return name[1:]
	}
	return name
}
