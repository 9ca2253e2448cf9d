package values

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// MaxFileName is the longest file name that file systems allow, in bytes.
const MaxFileName = 255

// UploadFile stores the body as an asset with one file.
func UploadFile(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	workspace, name := r.URL.Query().Get("workspaceId"), r.URL.Query().Get("name")
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	if err := s.CheckWorkspace(ctx, r, workspace); err != nil {
		return err
	}
	if name == "" || name == "." || name == ".." || len(name) > MaxFileName || !utf8.ValidString(name) ||
		strings.Contains(name, "/") ||
		strings.ContainsFunc(name, unicode.IsControl) {
		return base.Invalid(
			"name",
			"invalid",
			fmt.Sprintf(
				"a file name must be 1 to %d bytes long, with no slashes or control characters: rename %s",
				MaxFileName,
				fields.Quote(name),
			),
		)
	}
	if r.ContentLength > apitype.MaxBlobSize {
		return &apitype.Error{Code: core.CodeTooLarge, Message: fmt.Sprintf("%s is larger than %d GiB, which is the maximum file size", name, apitype.MaxBlobSize>>30)}
	}
	control := http.NewResponseController(w)
	key, size, err := s.Blobs.Put(r.Context(), &base.IdleTimeoutReader{R: http.MaxBytesReader(w, r.Body, apitype.MaxBlobSize), Control: control})
	_ = control.SetWriteDeadline(time.Now().Add(base.ReplyTimeout + base.DecideTimeout))
	if err != nil {
		return err
	}
	_ = control.SetReadDeadline(time.Time{})
	entry := asset.Entry{BlobKey: key, Size: size, Metadata: map[string]any{}}
	if mediaType, _, _ := strings.Cut(mime.TypeByExtension(path.Ext(name)), ";"); mediaType != "" {
		entry.Metadata["type"] = mediaType
	}
	list, err := asset.Encode(asset.List{Name: &name, Entries: map[string]asset.Entry{name: entry}})
	if err != nil {
		return err
	}
	metadata, _ := json.Marshal(entry.Metadata) // marshaling strings cannot fail
	request := &auth.KeepUpload{Workspace: workspace, Entry: state.AssetEntry{Path: name, BlobKey: key, Size: size, Metadata: metadata}}
	if request.BlobKey, _, err = s.Blobs.Put(r.Context(), bytes.NewReader(list)); err != nil {
		return err
	}
	reply, err := s.DecideAsCaller(w, r, request)
	if err != nil {
		return err
	}
	base.WriteJSON(w, http.StatusOK, apitype.File{Asset: reply.Asset.ID})
	return nil
}
