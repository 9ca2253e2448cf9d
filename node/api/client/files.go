package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

// Upload stores a file under the given name. The content is reread if a node fails.
func (c *Client) Upload(ctx context.Context, workspace, name string, content *io.SectionReader) (file File, err error) {
	query := fields.EncodeQuery(apitype.UploadFileQuery{WorkspaceID: workspace, Name: name})
	rep, err := c.withRetries(ctx, call{method: http.MethodPut, path: "/api/upload_file?" + query.Encode(), content: content, timeout: -1, idempotent: true})
	if err != nil {
		return file, err
	}
	return file, json.Unmarshal(rep.body, &file)
}
