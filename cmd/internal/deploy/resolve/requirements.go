package resolve

import (
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/text/decode"
)

var includePattern = regexp.MustCompile(`(?m)^\s*(?:-[rc]|--requirement|--constraint)[\s=]+(\S+)`)

// selfRequirement matches a line that refers to the project itself, such as "-e .".
var selfRequirement = regexp.MustCompile(`(?m)^\s*(?:(?:-e|--editable)[\s=]*)?\.(?:\[[^\]]*\])?\s*$`)

// rebaseIncludes makes the includes of a requirements file in dir relative to the project.
func rebaseIncludes(text []byte, dir string) []byte {
	return includePattern.ReplaceAllFunc(text, func(line []byte) []byte {
		file := string(includePattern.FindSubmatch(line)[1])
		if filepath.IsAbs(file) || strings.Contains(file, "://") {
			return line
		}
		return []byte(strings.TrimSuffix(string(line), file) + path.Join(dir, file))
	})
}

// readRequirements returns the contents of a requirements file and of everything that it refers to,
// directly or not. uv reports any files that are missing or are not text.
func (s *Source) readRequirements() (text []byte) {
	files := []string{path.Clean(s.From)}
	for i := 0; i < len(files); i++ {
		content := s.readInput(absPath(s.dir, files[i]))
		for _, match := range includePattern.FindAllSubmatch(content, -1) {
			if file := path.Join(path.Dir(files[i]), string(match[1])); !slices.Contains(files, file) {
				files = append(files, file)
			}
		}
		if i == 0 && selfRequirement.Match(content) {
			files = append(files, "pyproject.toml", "setup.cfg", "setup.py")
		}
		text = append(text, content...)
	}
	return append(text, s.digestInputs(localDirs(s.dir, []byte(decode.Value(string(text)))))...)
}
