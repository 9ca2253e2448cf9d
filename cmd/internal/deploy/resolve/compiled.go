package resolve

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// comparedReleases are the releases for which the registries are asked for wheels.
var comparedReleases = []string{"3.8", "3.10", "3.11", "3.12", "3.13", "3.14", "3.15"}

// explainCompiled returns an error if a package without a usable wheel has compiled code. Its wheels
// for other systems show that, whereas a build may take an hour and would be of no use to the nodes.
// refusal is the error of uv that names the package.
func (t uvTool) explainCompiled(ctx context.Context, kind environment.Target, r request, name, refusal string) error {
	requirement := name
	rejected := regexp.MustCompile(`(?:^|\s)(` + regexp.QuoteMeta(name) + `[<>=!]\S*)\s+ha(?:s|ve)\s+no\s+usable\s+wheels`)
	if match := rejected.FindStringSubmatch(refusal); match != nil {
		requirement = match[1]
	}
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
		return nil
	}
	text := fmt.Sprintf("%s %s is not pure Python, and has no wheel for that", name, version)
	if len(releases) > 0 && !slices.Contains(releases, kind.Release()) {
		text += ". It has wheels for Python " + strings.Join(releases, ", ") + ": select one in " + versionFile
	}
	if newer := query(name+">"+version, kind.Python, platform, "--resolution", "lowest"); newer.Version != "" {
		text += fmt.Sprintf(". Its first release with a wheel for Python %s is %s", environment.Release(kind.Python), newer.Version)
	}
	return errors.New(text)
}
