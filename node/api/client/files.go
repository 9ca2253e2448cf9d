package client

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
)

// FileTitle is the title that the Python package gives to the schema of a File.
const FileTitle = "a file"

// File is an uploaded file. As it is, it is the argument for a parameter that is annotated with File.
type File struct {
	Asset string `json:"asset"` // the id of the asset that has the file
}

// TakesFiles tells whether File is the annotation of the parameter, or a part of it.
func (p Parameter) TakesFiles() bool {
	var compact bytes.Buffer
	return json.Compact(&compact, p.Schema) == nil && bytes.Contains(compact.Bytes(), []byte(`"title":"`+FileTitle+`"`))
}

// Upload stores a file under a name. The content is read again if a node fails.
func (c *Client) Upload(ctx context.Context, workspace, name string, content *io.SectionReader) (file File, err error) {
	query := url.Values{"workspaceId": {workspace}, "name": {name}}
	rep, err := c.withRetries(ctx, call{method: http.MethodPut, path: "/api/upload_file?" + query.Encode(), content: content, timeout: -1, idempotent: true})
	if err != nil {
		return file, err
	}
	return file, json.Unmarshal(rep.body, &file)
}
