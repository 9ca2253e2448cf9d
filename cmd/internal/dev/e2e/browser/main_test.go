//go:build e2e

package browser

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// nodeModules is the directory with the npm packages that the tests use.
var nodeModules string

func TestMain(m *testing.M) {
	var err error
	if nodeModules, err = installPackages(); err != nil { // the sandbox has no network
		log.Fatal(err)
	}
	e2e.MainInSandbox(m)
}

// installPackages downloads the npm packages into the cache once, and returns their directory.
func installPackages() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "coflux-ci", checkerPackage+"-"+providerPackage)
	modules, stamp := filepath.Join(dir, "node_modules"), filepath.Join(dir, "stamp")
	if _, err := os.Stat(stamp); err == nil {
		return modules, nil
	}
	install := exec.Command("npm", "install", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", checkerPackage, providerPackage)
	if out, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", install, err, out)
	}
	return modules, os.WriteFile(stamp, nil, 0o644)
}
