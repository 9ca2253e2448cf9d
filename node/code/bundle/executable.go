package bundle

import (
	"bytes"
	"io/fs"
	"os/exec"
	"strings"
)

// Modes holds, for each regular file of a bundle, whether it is executable.
type Modes map[string]bool

// executableRule reports whether a file is packed as executable.
type executableRule func(name string, mode fs.FileMode, content []byte) bool

// newExecutableRule returns the rule for the project in dir on the system goos. Windows has no
// executable bit, and Git records none for files that are added there, so "#!" counts too.
func newExecutableRule(dir, goos string, known Modes) executableRule {
	if goos != "windows" {
		return func(_ string, mode fs.FileMode, _ []byte) bool { return mode&0o100 != 0 }
	}
	inGit := executablesInGit(dir)
	return func(name string, _ fs.FileMode, content []byte) bool {
		if isExecutable, isKnown := known[name]; isKnown {
			return isExecutable
		}
		return inGit[name] || isScript(content)
	}
}

// executablesInGit returns the files below dir that are executable in Git's index.
func executablesInGit(dir string) map[string]bool {
	git := exec.Command("git", "ls-files", "-z", "--stage", "--recurse-submodules")
	git.Dir = dir
	out, _ := git.Output() // a project needs neither Git nor a repository
	names := map[string]bool{}
	for entry := range strings.SplitSeq(string(out), "\x00") {
		if details, name, _ := strings.Cut(entry, "\t"); strings.HasPrefix(details, "100755 ") {
			names[name] = true
		}
	}
	return names
}

func isScript(content []byte) bool {
	return bytes.HasPrefix(content, []byte("#!")) || isBOMScript(content)
}

// isBOMScript reports whether a byte order mark hides the "#!" line from Linux.
func isBOMScript(content []byte) bool { return bytes.HasPrefix(content, []byte("\ufeff#!")) }

// isCRLFScript reports whether Linux would take a carriage return for a part of the "#!" line.
func isCRLFScript(content []byte) bool {
	if !isScript(content) {
		return false
	}
	line, _, _ := bytes.Cut(content, []byte("\n"))
	return bytes.HasSuffix(line, []byte("\r"))
}

// runnableScript returns an executable file in a form that Linux can start: without a byte order mark
// before its "#!" line, and with LF line endings if that line has CRLF. A shell would fail on the other
// lines too. Binary content after the script, as in a zipapp, is kept as it is.
func runnableScript(content []byte) []byte {
	if isBOMScript(content) {
		content = bytes.TrimPrefix(content, []byte("\ufeff"))
	}
	if !isCRLFScript(content) {
		return content
	}
	lines := -1
	if bytes.IndexByte(content, 0) >= 0 {
		lines = 1
	}
	return bytes.Replace(content, []byte("\r\n"), []byte("\n"), lines)
}

// IsMachineCode reports whether a file is a program or a shared library for Linux or macOS.
func IsMachineCode(content string) bool {
	return strings.HasPrefix(content, "\x7fELF") || strings.HasPrefix(content, "\xcf\xfa\xed\xfe")
}
