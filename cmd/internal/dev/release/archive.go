package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	_ "embed"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
)

// installScript is published alongside the archives and installs the right one.
//
//go:embed system/install.sh
var installScript []byte

// archive packs the program with the README and license files and, for Linux, the service files.
func archive(p platform, program, out string) (string, error) {
	project, err := readProject()
	if err != nil {
		return "", err
	}
	base := "coflux-" + version.Release + "-" + p.goos + "-" + p.goarch
	file := filepath.Join(out, base+".tar.gz")
	f, err := os.Create(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	gz := gzip.NewWriter(f)
	w := tar.NewWriter(gz)
	files := slices.Concat([]string{project.Readme}, project.LicenseFiles, []string{program})
	if p.goos == "linux" {
		for _, name := range []string{"coflux-node.service", "node.toml", "Containerfile", "compose.yaml"} {
			files = append(files, filepath.Join(systemDir, name))
		}
	}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		mode := int64(0o644)
		if name == program {
			mode = 0o755
		}
		if err := w.WriteHeader(&tar.Header{Name: base + "/" + filepath.Base(name), Mode: mode, Size: int64(len(data)), ModTime: modTime}); err != nil {
			return "", err
		}
		if _, err := w.Write(data); err != nil {
			return "", err
		}
	}
	if p.runsNodes() {
		link := &tar.Header{
			Typeflag: tar.TypeSymlink,
			Name:     base + "/coflux-node",
			Linkname: "coflux",
			Mode:     0o777,
			ModTime:  modTime,
		}
		if err := w.WriteHeader(link); err != nil {
			return "", err
		}
	}
	for _, c := range []interface{ Close() error }{w, gz, f} {
		if err := c.Close(); err != nil {
			return "", err
		}
	}
	return file, nil
}

// systemDir holds the files needed to run a node as a service.
const systemDir = "cmd/internal/dev/release/system"

// nfpm builds OS packages. It is run as a tool to keep its many dependencies out of this module.
const nfpm = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0"

// systemPackage builds a .deb or .rpm from the program in buildDir.
func (r release) systemPackage(ctx context.Context, p platform, kind, buildDir string) (string, error) {
	file := filepath.Join(r.scratch, "coflux-node_"+version.Release+"_"+p.goarch+"."+kind)
	return file, r.runGo(ctx, []string{"RELEASE=" + version.Release, "ARCH=" + p.goarch, "BUILD_DIR=" + buildDir},
		"run", "-trimpath", nfpm, "package", "--config", filepath.Join(systemDir, "nfpm.yaml"), "--packager", kind, "--target", file)
}
