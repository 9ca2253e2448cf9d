package interpreter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// ScriptPreamble is the preamble of a script that must not import from the current directory.
const ScriptPreamble = `import sys
sys.path[:] = [p for p in sys.path if p]`

// probeScript prints the properties of an interpreter, whether a coflux package is installed in it,
// and that package's protocol version if it is ours. PyPI has a package of the same name from
// another project; the marker that distinguishes ours is in _version.py. The arguments are the
// module search path. They are not on the script's own search path, because they may contain a file
// like json.py.
const probeScript = ScriptPreamble + `
import json, importlib.machinery, os
spec = None if sys.version_info < (3,) else importlib.machinery.PathFinder.find_spec("coflux", sys.argv[1:] + sys.path)
origin = spec.origin if spec else None
version_vars = {}
try:
    with open(os.path.join(os.path.dirname(origin or ""), "_version.py")) as file:
        text = file.read()
    if 'PROJECT = "coflux-node"' in text:
        exec(text, version_vars)
except Exception:
    version_vars = {}
platform = ""
if sys.platform == "linux":
    machine = os.uname().machine
    if sys.maxsize < 2**32:  # a 32-bit Python on a 64-bit kernel
        machine = {"x86_64": "i686", "aarch64": "armv7l"}.get(machine, machine)
    try:
        platform = machine + " " + os.confstr("CS_GNU_LIBC_VERSION")
    except Exception:
        platform = machine + " musl"
elif sys.platform == "darwin":
    import subprocess
    platform = os.uname()[4] + " macos"
    try:  # platform.mac_ver() reports an older version if Python was built with an older SDK
        product = subprocess.check_output(["/usr/bin/sw_vers", "-productVersion"], env={"SYSTEM_VERSION_COMPAT": "0"})
        platform += " %d" % int(product.split(b".")[0])
    except Exception:
        pass
shadowing = []
for directory in sys.argv[1:]:
    for name in (sorted(os.listdir(directory))
                 if os.path.isdir(directory) and os.access(directory, os.R_OK) else ()):
        if name.endswith(".py") and name[:-3] in getattr(sys, "stdlib_module_names", ()):
            shadowing.append(os.path.join(directory, name))
import site
packages = [p for p in sys.path if os.path.basename(p) in ("site-packages", "dist-packages")]
if getattr(site, "ENABLE_USER_SITE", False) and site.getusersitepackages() not in packages:
    packages.append(site.getusersitepackages())
venv = getattr(sys, "base_prefix", sys.prefix) != sys.prefix
print(json.dumps({"executable": sys.executable, "version": list(sys.version_info[:3]), "coflux": origin,
    "protocol_version": version_vars.get("API_VERSION", ""), "venv": sys.prefix if venv else "",
    "packages": packages, "platform": platform, "shadowing_files": shadowing, "conda": os.path.isdir(os.path.join(sys.prefix, "conda-meta")),
    "cpython": "PyPy" not in sys.version and "Graal" not in sys.version, "free_threaded": "t" in getattr(sys, "abiflags", "")}))
`

// Probe holds the properties that an interpreter reports.
type Probe struct {
	Executable      string `json:"executable"`
	Version         []int  `json:"version"`
	Coflux          string `json:"coflux"`
	ProtocolVersion string `json:"protocol_version"` // the protocol version of the coflux package, empty if it is not ours
	Venv            string `json:"venv"`             // the interpreter's virtual environment, if any
	Conda           bool   `json:"conda"`            // whether the interpreter is in a conda environment
	Platform        string `json:"platform"`         // machine and C library, as "x86_64 glibc 2.36", or "arm64 macos 15"; empty on other systems
	CPython         bool   `json:"cpython"`
	FreeThreaded    bool   `json:"free_threaded"` // whether it was built without the GIL
	// ShadowingFiles lists the files on the module search path that shadow a standard library
	// module.
	ShadowingFiles []string `json:"shadowing_files"`
	// PackageDirs lists the directories into which packages are installed.
	PackageDirs []string `json:"packages"`
}

// ShadowingHint returns an explanation if a module's import error may be caused by a file that
// shadows a standard library module, or "" otherwise.
func (p Probe) ShadowingHint(module, text string) string {
	for _, file := range p.ShadowingFiles {
		name := strings.TrimSuffix(filepath.Base(file), ".py")
		if strings.Contains(text, "module '"+name+"'") || strings.Contains(text, "from '"+name+"'") || strings.Contains(text, "'"+name+"' is not a package") ||
			name != module && strings.Contains(text, file) {
			return fmt.Sprintf("; %s shadows the standard library module %s: if that module is needed here, rename the file", file, name)
		}
	}
	return ""
}

func (p Probe) Release() string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(p.Version), " ", "."), "[]")
}

func (p Probe) tooOld() bool {
	return len(p.Version) < 2 || p.Version[0] < 3 || p.Version[0] == 3 && p.Version[1] < 10
}

func (s search) probe(exe string) (Probe, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	exePath, err := exec.LookPath(exe)
	if err != nil {
		return Probe{}, err
	}
	searchPath := slices.Concat(s.path, filepath.SplitList(os.Getenv("PYTHONPATH")))
	cmd := s.start(ctx, exePath, append([]string{"-c", probeScript}, searchPath...)...)
	cmd.Env = append(cmd.Environ(), "PYTHONPATH=")
	out, err := cmd.Output()
	if exitErr := (*exec.ExitError)(nil); errors.As(err, &exitErr) && lastLine(string(exitErr.Stderr)) != "" {
		return Probe{}, fmt.Errorf("it failed to run: %s", lastLine(string(exitErr.Stderr)))
	}
	if err != nil {
		return Probe{}, fmt.Errorf("it failed to run: %w", err)
	}
	var p Probe
	if err := json.Unmarshal(out, &p); err != nil {
		return Probe{}, fmt.Errorf("it does not appear to be a Python interpreter: %w", err)
	}
	if p.Executable == "" {
		return Probe{}, errors.New("it did not report its executable path")
	}
	return p, nil
}
