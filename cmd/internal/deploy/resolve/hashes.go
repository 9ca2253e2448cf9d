package resolve

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// hashCheck verifies files against the hashes in a lock or requirements file. The zero value
// allows every file.
type hashCheck struct {
	from string
	keys map[string]bool
	lock *lockFile // nil if every file needs a hash
	// complete means that every package must be in the lock file.
	complete bool
}

var hashPattern = regexp.MustCompile(`--hash=sha256:([0-9a-f]{64})`)

// requirementsHashes returns the check for requirements.txt-style text.
func requirementsHashes(from string, text []byte) hashCheck {
	c := hashCheck{from: from, keys: map[string]bool{}}
	for _, match := range hashPattern.FindAllSubmatch(text, -1) {
		c.keys[string(match[1])] = true
	}
	return c
}

func lockHashes(from string, l *lockFile) hashCheck {
	c := hashCheck{from: from, keys: map[string]bool{}, lock: l, complete: l.state == lockCurrent}
	for _, p := range l.packages {
		for _, key := range p.keys() {
			c.keys[key] = true
		}
	}
	return c
}

// keys returns the SHA-256 hashes of the package's files.
func (p lockedPackage) keys() (keys []string) {
	for _, hash := range p.hashes {
		if key, ok := strings.CutPrefix(hash, "sha256:"); ok && key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// verify checks a file of a package.
func (c hashCheck) verify(name, version string, file Wheel) error {
	if len(c.keys) == 0 || c.keys[file.Key] {
		return nil
	}
	if c.lock != nil {
		i := slices.IndexFunc(c.lock.packages, func(p lockedPackage) bool { return p.name == name && (p.version == version || p.version == "") })
		if i < 0 && c.complete {
			return fmt.Errorf("%s %s is required, but is not in %s: regenerate the lock file", name, version, c.from)
		}
		if i < 0 || len(c.lock.packages[i].keys()) == 0 {
			return nil
		}
		if files := c.lock.packages[i].files; isStandardLock(c.lock.name) && !slices.Contains(files, file.Name) {
			return fmt.Errorf(`%s lacks %s, so it is for another platform or Python. Lock for the nodes too, as 'uv pip compile --universal' does, or set requirements = "pyproject.toml" in [tool.coflux]`, c.from, file.Name)
		}
	}
	return fmt.Errorf("%s does not match the SHA-256 in %s: regenerate the lock file, or find out who replaced the package", file.Name, c.from)
}

// sourceOptions returns the options that make uv select the source archives of the packages whose
// wheels are all unknown to the lock file, as when they were published later.
func (c hashCheck) sourceOptions(packages []pylockPackage) (args []string) {
	for _, p := range packages {
		isKnown := func(file distribution) bool {
			w, ok := file.download()
			// A wheel that is listed with another hash has been replaced, which must be reported.
			return !ok || c.verify(p.Name, p.Version, w) == nil || c.lock.listsFile(w.Name)
		}
		if len(p.Wheels) > 0 && !slices.ContainsFunc(p.Wheels, isKnown) {
			args = append(args, "--no-binary", p.Name)
		}
	}
	return args
}
