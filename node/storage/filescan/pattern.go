package filescan

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/storage/s3"
)

const wildcards = "*?["

// Pattern is a shell-style glob with *, ?, [...], and ** for any number of directories.
type Pattern struct {
	// Folder is the part without wildcards. It ends with a slash.
	Folder string
	parts  []string
}

// Parse parses a pattern. A pattern that ends with a slash matches all files of that directory.
func Parse(pattern string) (Pattern, error) {
	switch bucket, rest, err := s3.Split(pattern); {
	case err == nil && strings.ContainsAny(bucket, wildcards):
		return Pattern{}, fmt.Errorf("%s: a bucket name cannot contain wildcards", pattern)
	case err == nil:
		pattern = "s3://" + bucket + "/" + rest
	case s3.IsURL(pattern):
		return Pattern{}, err
	case !strings.HasPrefix(pattern, "/"):
		return Pattern{}, fmt.Errorf("%s must start with / or s3://", pattern)
	}
	p := Pattern{Folder: directory(literalPrefix(pattern))}
	var err error
	if p.parts, err = split(pattern[len(p.Folder):]); err != nil {
		return Pattern{}, fmt.Errorf("%s %w", pattern, err)
	}
	switch last := &p.parts[len(p.parts)-1]; *last {
	case "":
		*last = "*"
	case "**":
		p.parts = append(p.parts, "*")
	}
	return p, nil
}

// split returns the parts of a pattern between its slashes.
func split(pattern string) ([]string, error) {
	parts := slices.CompactFunc(strings.Split(pattern, "/"), func(a, b string) bool { return a == "**" && b == "**" })
	for _, part := range parts {
		if _, err := path.Match(goSyntax(part), ""); err != nil {
			return nil, errors.New("has an unmatched [: write [[] to match a literal bracket")
		}
	}
	return parts, nil
}

// goSyntax converts a part of a pattern to the syntax of path.Match.
func goSyntax(part string) string {
	return strings.ReplaceAll(strings.ReplaceAll(part, `\`, `\\`), "[!", "[^")
}

// literalPrefix returns the text before the first wildcard.
func literalPrefix(text string) string {
	if i := strings.IndexAny(text, wildcards); i >= 0 {
		return text[:i]
	}
	return text
}

// directory returns a path up to and including its last slash.
func directory(name string) string { return name[:strings.LastIndexByte(name, '/')+1] }

// asDirectory returns the pattern for all files in the directory that p names, and reports whether
// p can be read as a literal name.
func (p Pattern) asDirectory() (Pattern, bool) {
	name := strings.Join(p.parts, "/")
	return Pattern{Folder: p.Folder + name + "/", parts: []string{"*"}}, !strings.ContainsAny(name, "*?")
}

// matchName reports whether a name matches a part of a pattern. A name such as "[2026] in" also
// matches itself.
func matchName(part, name string) bool {
	ok, _ := path.Match(goSyntax(part), name) // split has checked it
	return ok || part == name
}

// matches reports whether the elements of a path match the parts of a pattern or, if dir is set,
// whether something below that path can match. As in a shell, wildcards do not match names that
// begin with a dot.
func matches(parts, names []string, dir bool) bool {
	if len(names) == 0 || len(parts) == 0 {
		return len(names) == 0 && dir == (len(parts) > 0)
	}
	hidden := strings.HasPrefix(names[0], ".") && !strings.HasPrefix(parts[0], ".")
	if parts[0] == "**" {
		return matches(parts[1:], names, dir) || !hidden && matches(parts, names[1:], dir)
	}
	return !hidden && matchName(parts[0], names[0]) && matches(parts[1:], names[1:], dir)
}

// covers reports whether the pattern matches the whole path of a file.
func (p Pattern) covers(file string) bool {
	if dir, isLiteral := p.asDirectory(); isLiteral && directory(file) == dir.Folder {
		return true
	}
	rest, below := strings.CutPrefix(file, p.Folder)
	return below && matches(p.parts, strings.Split(rest, "/"), false)
}
