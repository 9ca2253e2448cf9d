package deploy

import (
	"maps"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
)

const workingDirectoryNote = `with working-directory = "project", each execution runs in its own copy of the project. What it writes there is deleted when it ends: return files with coflux.asset(path), or write to an absolute path`

// pack selects the modules under a layout with source directories, completes the layout, and packs
// the bundle with it.
func (p *Project) pack(sources bundle.Layout) error {
	p.layout = sources
	if !p.listsModules {
		p.Modules, p.optional = nil, nil
		if err := p.findModules(p.settings); err != nil {
			return err
		}
	}
	entries := slices.Clone(p.Modules)
	if p.settings.Setup != "" {
		entries = append(entries, p.settings.SetupModule())
	}
	p.layout.Neighbors, p.layoutWarnings = p.declared.Neighbors(p.layout, entries)
	p.declared.AddShortNames(&p.layout, p.Bundle.Files)
	p.layout.LeftOut = p.declared.LeftOut(p.layout, p.Bundle.Files)
	generated := maps.Clone(p.metadata)
	p.declared.RemoveUnusedMetadata(generated, p.Bundle.Files, p.Modules)
	if p.built != nil {
		maps.Copy(generated, p.built.files)
		p.layout.Built = p.built.describe()
	}
	p.layout.Commands = p.declared.Commands(generated)
	p.layout.Annotations = bundle.AnnotationsRevision
	generated[bundle.LayoutFile] = layout.Encode(p.layout)
	return p.Bundle.Pack(generated)
}

// Repack packs the project again, with other files.
func (p *Project) Repack(o bundle.Options) (err error) {
	if p.Bundle, err = bundle.Select(p.Dir, o); err != nil {
		return err
	}
	return p.pack(p.layout)
}

// keepNames packs the project again without the source directories that would rename workflows. It
// returns notes about those.
func (p *Project) keepNames(deployments map[string]client.Deployment) (notes []string, err error) {
	if p.listsModules || p.singleFile {
		return nil, nil
	}
	var kept []string
	for _, name := range slices.Sorted(maps.Keys(deployments)) { // the deployment may have been renamed
		kept = append(kept, deployments[name].Modules...)
	}
	if !p.shortNames {
		kept = append(kept, p.declared.LongNames(p.Bundle.Files, deployments[p.Name].Modules)...)
	}
	sources, notes := p.declared.Sources(p.Bundle.Files, kept)
	if slices.Equal(sources.Path, p.layout.Path) && maps.Equal(sources.Packages, p.layout.Packages) {
		return notes, nil
	}
	return notes, p.pack(sources)
}

// wrongNamePattern matches the errors of code that expects to be imported under another name.
var wrongNamePattern = regexp.MustCompile(`No module named|cannot import name|module '.*' has no attribute|No package metadata`)

// needsShortNames reports whether a deploy may have failed because modules have their long names.
func needsShortNames(refusal error) bool {
	return client.IsCode(refusal, client.CodeImportFailed) && wrongNamePattern.MatchString(refusal.Error())
}
