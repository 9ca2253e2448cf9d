package resolve

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/testkit/wheels"
)

// Each kind of Mac gets the wheels and markers of its CPU and version, whatever the client's are.
func TestMacWheelsWithRealTools(t *testing.T) {
	tools := os.Getenv("COFLUX_TEST_TOOLS")
	if tools == "" {
		t.Skip("requires uv: set COFLUX_TEST_TOOLS to its directory")
	}
	versionOutput, err := exec.Command(filepath.Join(tools, "uv"), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	links, dir := t.TempDir(), t.TempDir()
	wheels.Write(t, links, "uv", strings.Fields(string(versionOutput))[1], "py3-none-any", "uv.py", nil)
	wheels.Write(t, links, "maconly", "1", "cp311-cp311-macosx_10_9_universal2", "maconly.py", nil)
	for version, platforms := range map[string][]string{
		"1": {"macosx_11_0_arm64", "macosx_10_13_x86_64", "manylinux_2_17_aarch64"},
		"2": {"macosx_13_0_arm64"},
		"3": {"macosx_26_0_arm64"},
	} {
		for _, platform := range platforms {
			wheels.Write(t, links, "native", version, "cp311-cp311-"+platform, "native.py", []byte("# "+platform))
		}
	}
	for name, value := range map[string]string{
		"PATH": tools + ":" + os.Getenv("PATH"), "UV_FIND_LINKS": links, "UV_OFFLINE": "1", "UV_CACHE_DIR": t.TempDir(),
		"MACOSX_DEPLOYMENT_TARGET": "14.0",
	} {
		t.Setenv(name, value)
	}
	if err := os.WriteFile(filepath.Join(dir, "requirements.txt"), []byte("native\nmaconly; sys_platform == 'darwin'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	source, err := Find(dir)
	if err != nil {
		t.Fatal(err)
	}
	const universal = "maconly-1-cp311-cp311-macosx_10_9_universal2.whl"
	for platform, want := range map[string][]string{
		"arm64 macos 12":     {universal, "native-1-cp311-cp311-macosx_11_0_arm64.whl"},
		"arm64 macos 15":     {universal, "native-2-cp311-cp311-macosx_13_0_arm64.whl"},
		"arm64 macos 26":     {universal, "native-3-cp311-cp311-macosx_26_0_arm64.whl"},
		"x86_64 macos 15":    {universal, "native-1-cp311-cp311-macosx_10_13_x86_64.whl"},
		"aarch64 glibc 2.36": {"native-1-cp311-cp311-manylinux_2_17_aarch64.whl"},
	} {
		spec, _, err := source.Resolve(t.Context(), Goal{Targets: []environment.Target{{Python: "3.11.2", Platform: platform}}})
		if err != nil {
			t.Errorf("%s: %v", platform, err)
		} else if got := spec.Names[1:]; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", platform, got, want)
		}
	}
}
