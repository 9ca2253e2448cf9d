package resolve

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

func TestWheelTags(t *testing.T) {
	t.Parallel()
	linux := environment.Target{Python: "3.12.1", Platform: "x86_64 glibc 2.28"}
	mac := environment.Target{Python: "3.14.0", FreeThreaded: true, Platform: "arm64 macos 14"}
	for tags, want := range map[string][2]bool{
		"py2.py3-none-any":                     {true, true},
		"py313-none-any":                       {false, true},
		"cp312-cp312-linux_x86_64":             {true, false},
		"cp311-cp311-linux_x86_64":             {false, false},
		"cp39-abi3-manylinux2014_x86_64":       {true, false},
		"cp39-abi3-macosx_11_0_arm64":          {false, false},
		"py3-none-manylinux_2_34_x86_64":       {false, false},
		"py3-none-manylinux_2_17_aarch64":      {false, false},
		"py3-none-musllinux_1_2_x86_64":        {false, false},
		"cp314-cp314t-macosx_10_15_universal2": {false, true},
		"py3-none-macosx_15_0_arm64":           {false, false},
		"py3-none-win_amd64":                   {false, false},
	} {
		parsed := parseTags("a-1.0-" + tags + ".whl")
		if got := [2]bool{parsed.fits(linux), parsed.fits(mac)}; got != want {
			t.Errorf("%s: got %v, want %v", tags, got, want)
		}
	}
}
