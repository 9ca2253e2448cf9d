package download

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// invalidOnWindows matches a file name that Windows refuses, changes or takes for a device. The
// Python package has the same rules in _windows_names.py.
var invalidOnWindows = regexp.MustCompile(`(?i)[\x00-\x1f<>:"\\|?*]|[^.]\.+$|^\.{3,}$| $|^(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|$)`)

// checkWindowsNames verifies that Windows would store each path as a separate file of that name.
func checkWindowsNames(paths []string) error {
	const hint = "select the other files with --match. To save this one under another name, find its key with 'coflux assets inspect', and use 'coflux blobs get'"
	seen := map[string]string{}
	for _, path := range paths {
		if slices.ContainsFunc(strings.Split(path, "/"), invalidOnWindows.MatchString) {
			return clierr.WithHint(fmt.Errorf("the asset contains the path %q, which is not a valid name on Windows: nothing was written", path), hint)
		}
		folded := strings.ToLower(path)
		if other, isTaken := seen[folded]; isTaken {
			return clierr.WithHint(fmt.Errorf("the asset contains the path %q, which is the same file as %q on Windows: nothing was written", path, other), hint)
		}
		seen[folded] = path
	}
	return nil
}
