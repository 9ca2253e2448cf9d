package resolve

import (
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// wheelTags holds the compatibility tags in the name of a wheel (PEP 425).
type wheelTags struct {
	stem                     string // the name up to the tags
	pythons, abis, platforms []string
}

func parseTags(file string) wheelTags {
	parts := strings.Split(strings.TrimSuffix(file, ".whl"), "-")
	n := len(parts)
	if n < 5 {
		return wheelTags{}
	}
	return wheelTags{
		stem:      strings.Join(parts[:n-3], "-"),
		pythons:   strings.Split(parts[n-3], "."),
		abis:      strings.Split(parts[n-2], "."),
		platforms: strings.Split(parts[n-1], "."),
	}
}

func isPure(file string) bool { return strings.HasSuffix(file, "-none-any.whl") }

func (w wheelTags) fits(t environment.Target) bool { return w.fitsPython(t) && w.fitsPlatform(t) }

var pythonTag = regexp.MustCompile(`^(?:py|cp)3(\d*)$`)

func (w wheelTags) fitsPython(t environment.Target) bool {
	if slices.Contains(w.abis, "cp"+strings.ReplaceAll(t.Release(), ".", "")) {
		return true
	}
	stableABI := "abi3"
	if t.FreeThreaded {
		stableABI = "abi3t"
	}
	isStable := slices.Contains(w.abis, stableABI)
	if !isStable && !slices.Contains(w.abis, "none") {
		return false
	}
	return slices.ContainsFunc(w.pythons, func(tag string) bool {
		match := pythonTag.FindStringSubmatch(tag)
		if match == nil {
			return false
		}
		order := environment.CompareVersions("3."+match[1], environment.Release(t.Python))
		allowsNewer := isStable || strings.HasPrefix(tag, "py")
		return order == 0 || (order < 0 && allowsNewer)
	})
}

var (
	platformTag = regexp.MustCompile(`^(linux|manylinux|musllinux|macosx)_(?:(\d+)_(\d+)_)?(\w+)$`)
	// legacyManylinux converts the tags that precede PEP 600.
	legacyManylinux = strings.NewReplacer(
		"manylinux1_", "manylinux_2_5_", "manylinux2010_", "manylinux_2_12_", "manylinux2014_", "manylinux_2_17_",
	)
)

func (w wheelTags) fitsPlatform(t environment.Target) bool {
	machine, system, version := splitTarget(t)
	return slices.ContainsFunc(w.platforms, func(tag string) bool {
		match := platformTag.FindStringSubmatch(legacyManylinux.Replace(tag))
		if match == nil {
			return tag == "any"
		}
		isOldEnough := environment.CompareVersions(match[2]+"."+match[3], version) <= 0
		switch match[1] {
		case "macosx":
			return system == "macos" && (match[4] == machine || match[4] == "universal2") &&
				(isOldEnough || version == "")
		case "manylinux":
			return system == "glibc" && match[4] == machine && isOldEnough
		case "musllinux":
			return system == "musl" && match[4] == machine
		}
		return system != "macos" && match[4] == machine
	})
}

// splitTarget returns the parts of a target's platform, such as x86_64, glibc and 2.36.
func splitTarget(t environment.Target) (machine, system, version string) {
	kind, version := environment.SplitPlatform(t.Platform)
	machine, system, _ = strings.Cut(kind, " ")
	return machine, system, version
}
