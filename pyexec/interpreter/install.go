package interpreter

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/sdk"
)

// Installation describes where the Python package was written.
type Installation struct {
	Version          string `json:"version"`
	Python           string `json:"python"`
	Directory        string `json:"directory"`
	AlreadyInstalled bool   `json:"already"` // the same package was present, so nothing was written
}

// ListedAsCoflux reports whether installers know the package as coflux, rather than as part of the
// coflux-node wheel.
func (i Installation) ListedAsCoflux() bool {
	return len(globIn(filepath.Dir(i.Directory), otherDistInfo)) > 0
}

// sitesScript prints an interpreter's package directory, and whether only the system's package
// manager may write there (PEP 668).
const sitesScript = ScriptPreamble + `
import json, os, sysconfig
managed = sys.prefix == sys.base_prefix and os.path.exists(os.path.join(sysconfig.get_path("stdlib"), "EXTERNALLY-MANAGED"))
print(json.dumps({"site": sysconfig.get_path("purelib"), "managed": managed}))`

var versionLine = regexp.MustCompile(`(?m)^__version__ = "([^"]+)"$`)

// Install writes the embedded Python package into the environment of an interpreter. If python is
// "", it uses the one that a node would choose.
func Install(python string) (Installation, error) {
	probe, _, err := Choose(exec.CommandContext, python, nil)
	if err != nil {
		return Installation{}, err
	}
	if probe.Coflux != "" && probe.ProtocolVersion == "" {
		return Installation{}, fmt.Errorf("%s has a coflux package from another project, in %s; remove it first: %s",
			probe.Executable, filepath.Dir(probe.Coflux), uninstallCommand(probe.Executable, filepath.Dir(filepath.Dir(probe.Coflux))))
	}
	versionFile, err := sdk.Files.ReadFile("coflux/_version.py")
	if err != nil {
		return Installation{}, fmt.Errorf("read the embedded package: %w", err)
	}
	version := versionLine.FindSubmatch(versionFile)
	if version == nil {
		return Installation{}, errors.New("the embedded package does not declare its version")
	}
	installed := Installation{Version: string(version[1]), Python: probe.Executable, Directory: filepath.Dir(probe.Coflux), AlreadyInstalled: true}
	if probe.Coflux != "" && isEmbedded(installed.Directory) {
		return installed, nil
	}
	out, err := exec.Command(probe.Executable, "-c", sitesScript).Output()
	if err != nil {
		return Installation{}, fmt.Errorf("cannot determine the package directory of %s: %w", probe.Executable, err)
	}
	var siteInfo struct {
		Site    string `json:"site"`
		Managed bool   `json:"managed"`
	}
	if err := json.Unmarshal(out, &siteInfo); err != nil {
		return Installation{}, fmt.Errorf("cannot determine the package directory of %s: %w", probe.Executable, err)
	}
	if siteInfo.Managed {
		return Installation{}, fmt.Errorf("the packages of %s are managed by the operating system; create a virtual environment first: %s -m venv .venv", probe.Executable, probe.Executable)
	}
	if wheel := globIn(siteInfo.Site, wheelDistInfo); len(wheel) > 0 {
		err = repairWheel(wheel[0])
	} else {
		err = installInto(siteInfo.Site, installed.Version)
	}
	if errors.Is(err, errOtherWheel) {
		return Installation{}, fmt.Errorf("%s has a different version of the coflux package, which was installed with coflux-node: reinstall coflux-node with pip install --force-reinstall", probe.Executable)
	}
	if err != nil {
		return Installation{}, fmt.Errorf("cannot install the Python package: %w", err)
	}
	installed.Directory, installed.AlreadyInstalled = filepath.Join(siteInfo.Site, "coflux"), false
	return installed, nil
}

// isEmbedded reports whether a directory has the files of the embedded package. Comparing versions
// is not enough, because several builds may have the same version.
func isEmbedded(dir string) bool {
	for _, name := range sdk.Names() {
		embedded, embeddedErr := sdk.Files.ReadFile(name)
		installed, installedErr := os.ReadFile(filepath.Join(dir, strings.TrimPrefix(name, "coflux/")))
		if embeddedErr != nil || installedErr != nil || !bytes.Equal(embedded, installed) {
			return false
		}
	}
	return true
}

// installInto replaces an earlier installation. The package appears atomically, after the metadata
// that installers use to find it.
func installInto(site, version string) error {
	if err := os.MkdirAll(site, 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(site, ".coflux-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	if err := os.CopyFS(tmp, sdk.Files); err != nil {
		return err
	}
	distInfo := "coflux-" + version + ".dist-info"
	var record strings.Builder
	for _, name := range sdk.Names() {
		if err := os.Chmod(filepath.Join(tmp, name), 0o644); err != nil {
			return err
		}
		fmt.Fprintf(&record, "%s,,\n", name)
	}
	for _, name := range []string{"METADATA", "INSTALLER", "RECORD", "entry_points.txt"} {
		fmt.Fprintf(&record, "%s/%s,,\n", distInfo, name)
	}
	for _, dir := range append(globIn(site, otherDistInfo), filepath.Join(site, "coflux")) {
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
	}
	if err := os.Mkdir(filepath.Join(site, distInfo), 0o755); err != nil {
		return err
	}
	for name, text := range map[string]string{
		"METADATA":  "Metadata-Version: 2.1\nName: coflux\nVersion: " + version + "\nSummary: Workflows in plain Python, run by coflux-node.\nRequires-Python: >=3.10\n",
		"INSTALLER": "coflux\n",
		"RECORD":    record.String(),

		"entry_points.txt": "[pytest11]\ncoflux.pytest_plugin = coflux.pytest_plugin\n",
	} {
		if err := os.WriteFile(filepath.Join(site, distInfo, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return os.Rename(filepath.Join(tmp, "coflux"), filepath.Join(site, "coflux"))
}
