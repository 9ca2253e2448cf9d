package interpreter

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/sdk"
)

// The coflux-node wheel and the unrelated coflux package on PyPI both own the directory coflux/.
// Installers silently let one overwrite and remove the files of the other.
const (
	wheelDistInfo = "coflux_node-*.dist-info"
	otherDistInfo = "coflux-*.dist-info"
)

// RepairHint returns instructions for repairing the Python package that was installed with this
// program if another package has damaged it, or "" otherwise. It starts no process, so every
// command can call it.
func RepairHint() string {
	program, err := os.Executable()
	if err != nil {
		return ""
	}
	return repairHint(filepath.Dir(program))
}

func repairHint(bin string) string {
	for _, site := range sitePackageDirs(filepath.Dir(bin)) {
		if len(globIn(site, wheelDistInfo)) == 0 {
			continue
		}
		// The bin directory used by 'pip install --user' contains no interpreter.
		python := "python3"
		for _, file := range []string{filepath.Join(bin, "python"), filepath.Join(bin, "python.exe")} {
			if exists(file) {
				python = file
			}
		}
		repair := filepath.Join(bin, "coflux") + " sdk install --python " + python
		if len(globIn(site, otherDistInfo)) > 0 {
			return fmt.Sprintf("the packages coflux-node and coflux overwrite each other's files in %s, so 'import coflux' may fail. To repair it:\n  %s\n  %s",
				filepath.Join(site, "coflux"), uninstallCommand(python, site), repair)
		}
		if !exists(filepath.Join(site, "coflux", "__init__.py")) {
			return fmt.Sprintf("files are missing in %s, as happens after 'pip uninstall coflux', so 'import coflux' fails. To repair it:\n  %s", filepath.Join(site, "coflux"), repair)
		}
	}
	return ""
}

// uninstallCommand returns the command that removes the coflux package. Environments created by uv
// have no pip.
func uninstallCommand(python, site string) string {
	if exists(filepath.Join(site, "..", "..", "..", "pyvenv.cfg")) && !exists(filepath.Join(site, "pip")) {
		return "uv pip uninstall --python " + python + " coflux"
	}
	return python + " -m pip uninstall coflux"
}

// sitePackageDirs returns the site-packages directories of an environment.
func sitePackageDirs(env string) []string {
	return append(globIn(env, "lib/python3*/*-packages"), globIn(env, "Lib/site-packages")...)
}

// globIn returns the files below dir that match pattern. Glob metacharacters in dir itself are not
// interpreted.
func globIn(dir, pattern string) []string {
	names, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
	for i, name := range names {
		names[i] = filepath.Join(dir, name)
	}
	return names
}

var errOtherWheel = errors.New("the wheel contains a different version of the package")

// repairWheel rewrites the files of the package, if the wheel's metadata shows that it had exactly
// the embedded files.
func repairWheel(distInfo string) error {
	record, err := os.ReadFile(filepath.Join(distInfo, "RECORD"))
	if err != nil {
		return errOtherWheel
	}
	files := map[string][]byte{}
	for _, name := range sdk.Names() {
		if files[name], err = sdk.Files.ReadFile(name); err != nil {
			return err
		}
		sum := sha256.Sum256(files[name])
		if !strings.Contains(string(record), name+",sha256="+base64.RawURLEncoding.EncodeToString(sum[:])) {
			return errOtherWheel
		}
	}
	site := filepath.Dir(distInfo)
	for name, data := range files {
		file := filepath.Join(site, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			return err
		}
		_ = os.Remove(file) // it may be a link into uv's cache
		if err := os.WriteFile(file, data, 0o644); err != nil {
			return err
		}
	}
	return nil
}
