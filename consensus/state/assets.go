package state

import (
	"iter"
	"slices"
)

// Asset is an immutable set of files. The file list is stored as a blob, and the ID is derived from
// the content. The row is kept while anything refers to the list.
type Asset struct {
	rowCommon
	ID   string `codec:"i"`
	Name string `codec:"n,omitempty"` // "" = none
	// Count is the number of files, and Size their total size in bytes.
	Count int   `codec:"c"`
	Size  int64 `codec:"s"`
	// BlobKey is the key of the file list (node/storage/asset).
	BlobKey string `codec:"b"`
	// Entry is the asset's file, if it has only one.
	Entry *AssetEntry `codec:"e,omitempty"`
	// UsedAt is the log time, in milliseconds, at which a row that refers to the asset was last
	// written, or up to a few minutes earlier. For an upload it is in the future, so that the asset
	// is kept until a run uses it.
	UsedAt int64 `codec:"u"`
	// Projects are the projects whose executions created the asset; it is not visible to other
	// projects. The first format did not record them, so an empty list means all projects.
	Projects []string `codec:"pr,omitempty"`
	// Workspaces are the workspaces of those executions.
	Workspaces []string `codec:"ws,omitempty"`
}

// AssetEntry is a file of an asset.
type AssetEntry struct {
	Path     string `codec:"p"` // slash-separated
	BlobKey  string `codec:"b"`
	Size     int64  `codec:"s"`
	Metadata []byte `codec:"x,omitempty"` // a JSON object
}

func (*Asset) table() Table  { return TableAssets }
func (a *Asset) key() string { return a.ID }

// VisibleTo reports whether the asset is visible to a project.
func (a *Asset) VisibleTo(project string) bool {
	return len(a.Projects) == 0 || slices.Contains(a.Projects, project)
}

// Reference returns a reference to the asset, with the metadata that is available without reading
// its file list.
func (a *Asset) Reference() Reference {
	return Reference{Kind: KindAsset, ID: a.ID, Name: a.Name, Count: a.Count, Size: a.Size, BlobKey: a.BlobKey}
}

// Asset returns the asset with the given ID, or nil if there is none.
func (v *View) Asset(id string) *Asset { return getRow[*Asset](v, TableAssets, "id", id) }

// Assets walks all assets.
func (v *View) Assets() iter.Seq[*Asset] { return walk[*Asset](v, TableAssets, "id", "", "") }

// PersistedAsset records that an execution has created an asset, or recreated an existing one.
type PersistedAsset struct {
	rowCommon
	Execution string `codec:"e"`
	Asset     string `codec:"a"`
	BlobKey   string `codec:"b"` // the asset's file list, kept as long as the row
}

func (*PersistedAsset) table() Table  { return TablePersistedAssets }
func (p *PersistedAsset) key() string { return join(p.Execution, p.Asset) }

// PersistedBy walks the assets that an execution has created.
func (v *View) PersistedBy(e ExecutionID) iter.Seq[*PersistedAsset] {
	return walk[*PersistedAsset](v, TablePersistedAssets, "id", join(e.String()), "")
}
