package resolve

import (
	"context"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/code/environment"
)

// OwnBuild describes the build of a project's own extension modules and generated files.
type OwnBuild struct {
	Dir     string
	Name    string   // for messages
	Version string   // for a backend that takes it from Git; it may be ""
	Files   []string // the only files that the build gets, relative to Dir
	Targets []environment.Target
	// OnlyGenerates means that the project has build hooks, but declares no compiled code.
	OnlyGenerates bool
}

// installPath matches a file of a wheel that is not imported from its own path. The group is its path
// among the modules, if it has one.
var installPath = regexp.MustCompile(`^[^/]+\.(?:data/(?:pure|plat)lib/(.+)|data/|dist-info/)`)

// metadataPath matches the files of a wheel that a bundle has in a .dist-info directory without a version.
var metadataPath = regexp.MustCompile(`^([^/-]+)-[^/]+(\.dist-info/(?:METADATA|entry_points\.txt))$`)

// Run builds a copy of the files for each target. It returns what the wheels install among the
// modules, and their metadata, by slash-separated path.
func (b OwnBuild) Run(ctx context.Context) (map[string][]byte, error) {
	workDir, err := os.MkdirTemp("", "coflux-build-*")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(workDir)
	installed := map[string][]byte{}
	for _, target := range b.Targets {
		tools, err := newToolchain(ctx, uvTool{dir: b.Dir, version: b.Version}, target, workDir)
		if err != nil {
			return nil, err
		}
		tools.onlyGenerates = b.OnlyGenerates
		wheel, err := tools.build(b.Name, func(t uvTool) (string, error) {
			return t.buildCopy(ctx, b.Dir, b.Files, realPath(workDir))
		})
		if err != nil {
			return nil, err
		}
		files, err := wheelFiles(wheel.content)
		if err != nil {
			return nil, err
		}
		for name, content := range files {
			if match := metadataPath.FindStringSubmatch(name); match != nil {
				name = strings.ToLower(match[1]) + match[2]
			} else if match := installPath.FindStringSubmatch(name); match != nil {
				name = match[1]
			}
			if fs.ValidPath(name) {
				installed[name] = content
			}
		}
	}
	return installed, nil
}
