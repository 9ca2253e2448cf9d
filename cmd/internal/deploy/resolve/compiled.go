package resolve

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// comparedReleases are the releases for which the registries are asked for wheels.
var comparedReleases = []string{"3.8", "3.10", "3.11", "3.12", "3.13", "3.14", "3.15"}

// rejectedRequirement returns the versions of a package that an error of uv names.
func rejectedRequirement(name, refusal string) string {
	rejected := regexp.MustCompile(`(?:^|\s)(` + regexp.QuoteMeta(name) + `[<>=!]\S*)\s+ha(?:s|ve)\s+no\s+usable\s+wheels`)
	if match := rejected.FindStringSubmatch(refusal); match != nil {
		return match[1]
	}
	return name
}

// describeWheels names the Python versions and the release for which a package without a usable wheel
// has compiled ones. It returns "" if it has none for any system, so that it may be pure Python.
func (t uvTool) describeWheels(
	ctx context.Context,
	kind environment.Target,
	r request,
	name, requirement string,
) string {
	platform, _ := uvPlatform(kind.Platform) // the caller has checked it
	query := func(requirement, python, platform string, args ...string) (found pylockPackage) {
		args = slices.Concat(r.settings, args, []string{"--no-deps", "--python-version", python, "--python-platform", platform})
		if lock, _, err := t.compile(ctx, request{text: r.registryOptions + requirement, workDir: r.workDir}, args); err == nil && len(lock.Packages) > 0 {
			found = lock.Packages[0]
		}
		return found
	}
	var group sync.WaitGroup
	found := make([]pylockPackage, len(comparedReleases)+1)
	for i, release := range comparedReleases {
		group.Go(func() { found[i] = query(requirement, release+".99", platform) })
	}
	group.Go(func() { found[len(comparedReleases)] = query(requirement, kind.Python, "windows") })
	group.Wait()

	var version string
	var releases []string
	for i, p := range found {
		isHere := i < len(comparedReleases)
		hasCompiled := slices.ContainsFunc(p.Wheels, func(d distribution) bool {
			return environment.WheelABI(d.URL) != "none" || strings.Contains(d.URL, "linux_") || strings.Contains(d.URL, "macosx_")
		})
		if hasCompiled && (isHere || version == "") {
			version = p.Version
		}
		if hasCompiled && isHere && environment.CompareVersions(comparedReleases[i], oldestPython) >= 0 {
			releases = append(releases, comparedReleases[i])
		}
	}
	if version == "" {
		return ""
	}
	text := fmt.Sprintf("%s %s is not pure Python, and has no wheel for the nodes", name, version)
	if len(releases) > 0 && !slices.Contains(releases, kind.Release()) {
		text += ". It has wheels for Python " + strings.Join(releases, ", ") + ": select one in " + versionFile
	}
	if newer := query(name+">"+version, kind.Python, platform, "--resolution", "lowest"); newer.Version != "" {
		text += fmt.Sprintf(". Its first release with a wheel for Python %s is %s", environment.Release(kind.Python), newer.Version)
	}
	return text
}
