package deploy

import (
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// FindModules returns the modules that a first deploy of dir would serve, which may be none. Unlike
// ReadProject, it packs nothing and writes nothing.
func FindModules(dir string) ([]string, error) {
	s, err := ReadSettings(dir)
	if err != nil || len(s.Tool.Coflux.Modules) > 0 {
		return s.Tool.Coflux.Modules, err
	}
	p := &Project{Dir: dir}
	if p.Bundle, err = bundle.Select(dir, bundle.Options{Include: s.include(), MaxSize: math.MaxInt64 / 2}); err != nil {
		return nil, err
	}
	p.layout, _ = layout.Read(dir).Sources(p.Bundle.Files, nil)
	found, misnamed, err := p.layout.Modules(dir, p.Bundle.Files)
	if err != nil || len(found)+len(misnamed) == 0 && s.Import.Setup == "" {
		return nil, err
	}
	if err := p.findModules(s.Import); err != nil {
		return nil, err
	}
	return p.Modules, nil
}

// CopyFiles copies the files that a deploy of dir would send to the directory dest.
func CopyFiles(dir, dest string) error {
	s, err := ReadSettings(dir)
	if err != nil {
		return err
	}
	b, err := bundle.Select(dir, bundle.Options{Include: slices.Concat(s.include(), layout.Read(dir).VersionFiles())})
	if err != nil {
		return err
	}
	for _, name := range b.Files {
		source, target := filepath.Join(dir, name), filepath.Join(dest, name)
		info, err := os.Stat(source)
		if err != nil || !info.Mode().IsRegular() {
			continue // a link without a file
		}
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(target, content, info.Mode().Perm()|0o600); err != nil {
			return err
		}
	}
	return nil
}
