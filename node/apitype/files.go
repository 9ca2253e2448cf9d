package apitype

import (
	"bytes"
	"encoding/json"
)

// FileTitle is the schema title that the Python package uses for a File.
const FileTitle = "a file"

// File is an uploaded file, and also the argument for a parameter that is annotated with File.
type File struct {
	Asset string `json:"asset"` // id of the asset that contains the file
}

// TakesFiles reports whether the parameter's annotation is File or contains File.
func (p Parameter) TakesFiles() bool {
	var compact bytes.Buffer
	return json.Compact(&compact, p.Schema) == nil && bytes.Contains(compact.Bytes(), []byte(`"title":"`+FileTitle+`"`))
}

// UploadFileQuery is the query of PUT /api/upload_file.
type UploadFileQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"` // file name, without a directory
}

// BlobQuery is the query of GET /blobs/{key...}.
type BlobQuery struct {
	Page string `json:"page,omitempty"` // if present, the content is sent as a sandboxed HTML page
}

// ValueFormats is the reply of GET /api/value_formats.
type ValueFormats struct {
	Layouts bool `json:"layouts"` // fragments may have layouts, because every node and worker supports them
}
