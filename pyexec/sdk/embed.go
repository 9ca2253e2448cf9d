// Package sdk embeds the Python package coflux, so that it need not be installed on a node.
package sdk

import (
	"embed"
	"io/fs"
)

// Files is the directory coflux with its subpackages.
//
//go:embed coflux/*.py coflux/*/*.py coflux/*/*/*.py coflux/django/management/commands/*.py coflux/py.typed
var Files embed.FS

// Names returns the slash-separated paths of all files in Files, in lexical order.
func Names() []string {
	var names []string
	_ = fs.WalkDir(Files, ".", func(name string, d fs.DirEntry, err error) error { // an embed.FS cannot fail
		if err == nil && !d.IsDir() {
			names = append(names, name)
		}
		return err
	})
	return names
}
