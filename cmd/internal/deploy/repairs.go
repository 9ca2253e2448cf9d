package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
)

// RevertedFiles returns the files of a project that are missing a change made by the latest
// repairs.
func RevertedFiles(ctx context.Context, c *client.Client, p *Project, d client.Deployment) ([]string, error) {
	versions := slices.SortedFunc(slices.Values(d.Versions), func(a, b client.DeploymentVersion) int { return cmp.Compare(b.Version, a.Version) })
	base := slices.IndexFunc(versions, func(v client.DeploymentVersion) bool { return !v.Repair })
	if base < 0 {
		return nil, errors.New("the version before the repairs is no longer retained")
	}
	before, err := deployedFiles(ctx, c, versions[base].Bundle)
	if err != nil {
		return nil, err
	}
	repaired, err := deployedFiles(ctx, c, versions[0].Bundle)
	if err != nil {
		return nil, err
	}
	next, err := bundleFiles(bytes.NewReader(p.Bundle.Content))
	if err != nil {
		return nil, err
	}
	if built := bundle.ParseLayout([]byte(repaired[bundle.LayoutFile])).Built; built != nil {
		for _, name := range append(built.Files, bundle.LayoutFile) { // they follow from the sources
			before[name] = repaired[name]
		}
	}
	return slices.DeleteFunc(ChangedFiles(before, repaired), func(name string) bool { return keepsChange(before[name], repaired[name], next[name]) }), nil
}

// keepsChange reports whether next contains the lines that a repair added to a file, and lacks the
// lines that it removed. Other edits to the file are ignored.
func keepsChange(before, repaired, next string) bool {
	if next == before {
		return false // this also covers a repair that only moved lines
	}
	original, want, got := lineCounts(before), lineCounts(repaired), lineCounts(next)
	for _, line := range slices.Concat(slices.Collect(maps.Keys(original)), slices.Collect(maps.Keys(want))) {
		if want[line] > original[line] && got[line] < want[line] || want[line] < original[line] && got[line] > want[line] {
			return false
		}
	}
	return true
}

// lineCounts counts the occurrences of each non-blank line.
func lineCounts(text string) map[string]int {
	counts := map[string]int{}
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \t\r\n"); line != "" {
			counts[line]++
		}
	}
	return counts
}

func deployedFiles(ctx context.Context, c *client.Client, key string) (map[string]string, error) {
	content, err := c.OpenBlob(ctx, key)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	return bundleFiles(content)
}

// bundleFiles returns the contents of the regular files in a bundle, by name.
func bundleFiles(content io.Reader) (map[string]string, error) {
	temp, err := os.MkdirTemp("", "coflux-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temp)
	dir := filepath.Join(temp, "code")
	if err := bundle.Unpack(content, dir); err != nil {
		return nil, err
	}
	files, root := map[string]string{}, os.DirFS(dir)
	err = fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := fs.ReadFile(root, name)
		files[name] = string(data)
		return err
	})
	return files, err
}

// ChangedFiles returns the sorted names whose values differ between the two maps.
func ChangedFiles(before, after map[string]string) (changed []string) {
	for _, files := range []map[string]string{before, after} {
		for name := range files {
			if before[name] != after[name] {
				changed = append(changed, name)
			}
		}
	}
	slices.Sort(changed)
	return slices.Compact(changed)
}
