package version

import (
	goversion "go/version"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/semver"

	"github.com/coflux-mesh/coflux/consensus/state"
)

var repository = os.DirFS("../../..")

// upcoming is the release that this tree is, or will become.
var upcoming, _, _ = strings.Cut(Release, "-")

// releases returns the versions that the changelog lists as released.
func releases(t *testing.T) map[string]bool {
	t.Helper()
	changelog, err := fs.ReadFile(repository, "CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^## (\S+) - \d{4}-\d\d-\d\d$`).FindAllSubmatch(changelog, -1) {
		found[string(m[1])] = true
	}
	return found
}

// Two builds with different abilities must not report the same version.
func TestVersionFollowsEveryRelease(t *testing.T) {
	t.Parallel()
	for release := range releases(t) {
		if semver.Compare("v"+release, "v"+Release) > 0 {
			t.Errorf("%s is released, but this tree is %s", release, Release)
		}
	}
}

func TestFormatsNameTheirRelease(t *testing.T) {
	t.Parallel()
	released := releases(t)
	if !released[state.BaselineRelease] {
		t.Errorf("the baseline is %s, which is not released", state.BaselineRelease)
	}
	for release, schema := range state.Supported.Schemas {
		if release != upcoming || schema <= state.Baseline {
			t.Errorf("release %s has schema %d, but new formats belong to %s, and need a new number",
				release, schema, upcoming)
		}
	}
}

// A message or a page must not ask for a version that no program reports.
func TestRequiredVersionsExist(t *testing.T) {
	t.Parallel()
	released, checked := releases(t), 0
	required := regexp.MustCompile(`(?:since:"|Gate\("|(?:requires?|to|runs?)\s+version\s+|older than )(\d+\.\d+\.\d+)`)
	// Patterns that start with a literal are many times faster.
	prefilters := []*regexp.Regexp{
		regexp.MustCompile(`since:"`),
		regexp.MustCompile(`Gate\("`),
		regexp.MustCompile(`version\s+\d`),
		regexp.MustCompile(`older than \d`),
	}
	err := fs.WalkDir(repository, ".", func(file string, entry fs.DirEntry, err error) error {
		switch name := path.Base(file); {
		case err != nil:
			return err
		case entry.IsDir() && file != "." && (name == "testdata" || name == "tests" || name[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go") || !strings.Contains(" .go .py .md ", " "+path.Ext(name)+" "):
			return nil
		}
		text, err := fs.ReadFile(repository, file)
		if !slices.ContainsFunc(prefilters, func(r *regexp.Regexp) bool { return r.Match(text) }) {
			return err
		}
		for _, m := range required.FindAllSubmatch(text, -1) {
			if checked++; !released[string(m[1])] && string(m[1]) != upcoming {
				t.Errorf("%s asks for version %s, which is neither released nor the upcoming %s", file, m[1], upcoming)
			}
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Fatalf("checked %d versions: %v", checked, err)
	}
}

// Without a toolchain line, an older Go downloads the version on the go line, which lacks all
// security patches.
func TestToolchainIsPatched(t *testing.T) {
	t.Parallel()
	data, err := fs.ReadFile(repository, "go.mod")
	if err != nil {
		t.Fatal(err)
	}
	file, err := modfile.Parse("go.mod", data, nil)
	if err != nil {
		t.Fatal(err)
	}
	if file.Toolchain == nil || goversion.Compare(file.Toolchain.Name, "go"+file.Go.Version) <= 0 {
		t.Errorf("go.mod needs a toolchain line with the latest patch release of Go %s", file.Go.Version)
	}
}
