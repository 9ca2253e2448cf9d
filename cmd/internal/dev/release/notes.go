package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

// project is the package metadata in pyproject.toml.
type project struct {
	Name, Version, Description, Readme, License string
	LicenseFiles                                []string `toml:"license-files"`
	Python                                      string   `toml:"requires-python"`
	Dependencies                                []string
	Extras                                      map[string][]string          `toml:"optional-dependencies"`
	EntryPoints                                 map[string]map[string]string `toml:"entry-points"`
	URLs                                        struct{ Source string }
}

func readProject() (project, error) {
	var file struct{ Project project }
	if _, err := toml.DecodeFile("pyproject.toml", &file); err != nil {
		return project{}, fmt.Errorf("read pyproject.toml: %w", err)
	}
	if want := pythonVersion(version.Release); file.Project.Version != want {
		return project{}, fmt.Errorf("pyproject.toml has version %s, but cmd/internal/version has %s: set version = %q", file.Project.Version, version.Release, want)
	}
	return file.Project, nil
}

// relativeLink matches a Markdown link or image that points to a file in the repository.
var relativeLink = regexp.MustCompile(`(!?)(\[[^\]]*\])\(([^):#][^):]*)\)`)

// withAbsoluteLinks rewrites the relative links in text to point to the files of this release, so
// that they work outside the repository.
func (p project) withAbsoluteLinks(text string) string {
	return relativeLink.ReplaceAllStringFunc(text, func(link string) string {
		m, view := relativeLink.FindStringSubmatch(link), "blob"
		if m[1] == "!" {
			view = "raw"
		}
		return fmt.Sprintf("%s%s(%s/%s/v%s/%s)", m[1], m[2], p.URLs.Source, view, version.Release, m[3])
	})
}

func printNotes(stdout io.Writer, tag string) error {
	if release, isDev := strings.CutSuffix(version.Release, "-dev"); isDev {
		return fmt.Errorf("the source version is %s, which cannot be released: change it to %s as described in CONTRIBUTING.md", version.Release, release)
	}
	if tag != "v"+version.Release {
		return fmt.Errorf("the tag is %s, but the source version is %s: tag it v%[2]s, or change the version as described in CONTRIBUTING.md", tag, version.Release)
	}
	p, err := readProject()
	if err != nil {
		return err
	}
	changelog, err := os.ReadFile("CHANGELOG.md")
	if err != nil {
		return err
	}
	notes, err := releaseNotes(string(changelog), version.Release)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(stdout, p.withAbsoluteLinks(notes))
	return err
}

// releaseHeading matches the changelog heading of a release, and captures its version.
var releaseHeading = regexp.MustCompile(`^(\S+) - \d{4}-\d\d-\d\d$`)

// releaseNotes returns the changelog entry of a release. It must be the first one, or the release
// would contain changes that its notes omit.
func releaseNotes(changelog, release string) (string, error) {
	_, entries, _ := strings.Cut(changelog, "\n## ")
	entry, _, _ := strings.Cut(entries, "\n## ")
	heading, notes, _ := strings.Cut(entry, "\n")
	if m := releaseHeading.FindStringSubmatch(heading); m == nil || m[1] != release {
		return "", fmt.Errorf("CHANGELOG.md starts with %q: list all unreleased changes under the heading \"## %s - YYYY-MM-DD\"", "## "+heading, release)
	}
	if notes = strings.TrimSpace(notes); notes == "" {
		return "", fmt.Errorf("the entry for %s in CHANGELOG.md is empty: describe the changes", release)
	}
	return notes, nil
}
