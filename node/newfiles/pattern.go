package newfiles

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/s3"
)

// Pattern names files as a shell does: with *, ?, [...], and ** for any number of folders.
type Pattern struct {
	// Folder is the part without wildcards. It ends with a slash.
	Folder string
	parts  []string
}

// Parse reads a pattern. One that ends with a slash means all files of that folder.
func Parse(text string) (Pattern, error) {
	switch bucket, rest, err := s3.Split(text); {
	case err == nil && strings.ContainsAny(bucket, "*?["):
		return Pattern{}, fmt.Errorf("%s: the name of a bucket has no wildcards", text)
	case err == nil:
		text = "s3://" + bucket + "/" + rest
	case s3.Is(text):
		return Pattern{}, err
	case !strings.HasPrefix(text, "/"):
		return Pattern{}, fmt.Errorf("%s begins neither with / nor with s3://", text)
	}
	plain := text
	if at := strings.IndexAny(text, "*?["); at >= 0 {
		plain = text[:at]
	}
	p := Pattern{Folder: plain[:strings.LastIndexByte(plain, '/')+1]}
	rest := strings.NewReplacer("[!", "[^", `\`, `\\`).Replace(text[len(p.Folder):])
	p.parts = slices.CompactFunc(strings.Split(rest, "/"), func(a, b string) bool { return a == "**" && b == "**" })
	switch last := &p.parts[len(p.parts)-1]; *last {
	case "":
		*last = "*"
	case "**":
		p.parts = append(p.parts, "*")
	}
	for _, part := range p.parts {
		if _, err := path.Match(part, ""); err != nil {
			return Pattern{}, fmt.Errorf("%s has a [ without its ]: write [[] for the sign itself", text)
		}
	}
	return p, nil
}

// matches tells whether the names of a path match the parts of a pattern; with folder, whether something below that path can. As in a shell, wildcards do
// not match names that begin with a dot.
func matches(parts, names []string, folder bool) bool {
	if len(names) == 0 || len(parts) == 0 {
		return len(names) == 0 && folder == (len(parts) > 0)
	}
	hidden := strings.HasPrefix(names[0], ".") && !strings.HasPrefix(parts[0], ".")
	if parts[0] == "**" {
		return matches(parts[1:], names, folder) || !hidden && matches(parts, names[1:], folder)
	}
	ok, _ := path.Match(parts[0], names[0]) // Parse has checked it
	return ok && !hidden && matches(parts[1:], names[1:], folder)
}
