package values

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/download"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const matchUsage = "only files whose path matches `GLOB`: * stops at /, ** does not"

// AssetsInspectOptions implements 'coflux assets inspect'.
type AssetsInspectOptions struct{ match string }

func (o *AssetsInspectOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.match, "match", "", matchUsage+"; not applied to JSON")
}

func (o *AssetsInspectOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	doc, paths, err := readAsset(ctx, a, args[0], o.match)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	name := "(untitled)"
	if doc.Value.Name != nil {
		name = *doc.Value.Name
	}
	fmt.Fprintf(a.Stdout, "Name: %s\n", cli.Printable(name))
	if o.match != "" {
		fmt.Fprintf(a.Stdout, "Matched %d of %d entries.\n", len(paths), len(doc.Value.Entries))
	}
	rows := [][]string{{"Path", "Size", "Type", "Blob key"}}
	for _, path := range paths {
		e := doc.Value.Entries[path]
		kind, _ := e.Metadata["type"].(string)
		rows = append(rows, []string{path, bytesize.Format(float64(e.Size)), cli.OrDash(kind), e.BlobKey})
	}
	return a.Table(rows)
}

// readAsset fetches an asset and returns it along with the paths that match the pattern.
func readAsset(ctx context.Context, a *cli.App, id, match string) (doc client.Document[client.Asset], paths []string, err error) {
	c, err := a.Client()
	if err != nil {
		return doc, nil, err
	}
	doc, err = c.Asset(ctx, id)
	var apiErr *client.Error
	if errors.As(err, &apiErr) && apiErr.Status == 404 {
		err = fmt.Errorf("asset '%s' not found", id)
	}
	if err != nil {
		return doc, nil, err
	}
	paths, err = matchingPaths(doc.Value.Entries, match)
	return doc, paths, err
}

// matchingPaths returns the sorted paths that match pattern. An empty pattern matches all paths.
func matchingPaths(entries map[string]client.AssetFile, pattern string) (paths []string, err error) {
	if pattern != "" && !doublestar.ValidatePattern(pattern) {
		return nil, fmt.Errorf("--match %q is not a valid pattern: use *, ?, [abc], {a,b} and **", pattern)
	}
	for _, path := range slices.Sorted(maps.Keys(entries)) {
		if pattern == "" || doublestar.MatchUnvalidated(pattern, path) {
			paths = append(paths, path)
		}
	}
	return paths, nil
}

// AssetsDownloadOptions implements 'coflux assets download'.
type AssetsDownloadOptions struct {
	to, match string
	force     bool
}

func (o *AssetsDownloadOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.to, "to", ".", "write to directory `DIR`, which is created if it does not exist")
	f.StringVar(&o.match, "match", "", matchUsage)
	f.BoolVar(&o.force, "force", false, "overwrite existing files")
}

func (o *AssetsDownloadOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	doc, paths, err := readAsset(ctx, a, args[0], o.match)
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	out := io.Writer(a.Stdout)
	if a.JSON() {
		out = io.Discard
	}
	var size int64
	for _, path := range paths {
		size += doc.Value.Entries[path].Size
	}
	if len(paths) == 0 {
		fmt.Fprintln(out, "Nothing to download")
	} else {
		d, err := download.Open(o.to, o.force, c)
		if err != nil {
			return err
		}
		defer d.Close()
		if err := d.Check(paths); err != nil {
			return err
		}
		fmt.Fprintf(out, "Downloading %s (%s)...\n", human.Count(len(paths), "file"), bytesize.Format(float64(size)))
		err = d.Fetch(ctx, paths, doc.Value.Entries, func(path string) {
			fmt.Fprintf(out, "  %s (%s)\n", cli.Printable(path), bytesize.Format(float64(doc.Value.Entries[path].Size)))
		})
		if err != nil {
			return err
		}
		fmt.Fprintln(out, "Download complete.")
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"files": append([]string{}, paths...), "size": size})
	}
	return nil
}
