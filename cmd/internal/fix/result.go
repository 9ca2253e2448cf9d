package fix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// LocalResult is the last successful run of a step on this machine, as written by _runtime/_fix.py.
type LocalResult struct {
	// Value is the result, for RepairRequest.ResultValue. Its blobs are in the folder.
	Value string
	// Problem is the reason why the result cannot be used, or "".
	Problem string
}

// LocalResult returns nil if the step has not succeeded on this machine.
func (f *Folder) LocalResult() (*LocalResult, error) {
	file := f.metaPath("result.json")
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var r LocalResult
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return &r, nil
}

// Upload sends the blobs of the result to the mesh.
func (r *LocalResult) Upload(ctx context.Context, c *client.Client, folder *Folder) error {
	var value struct {
		Key        string
		References []struct{ BlobKey string }
	}
	if err := json.Unmarshal([]byte(r.Value), &value); err != nil {
		return fmt.Errorf("read the local result: %w", err)
	}
	keys := []string{value.Key}
	for _, ref := range value.References {
		keys = append(keys, ref.BlobKey)
	}
	for _, key := range keys {
		if key == "" {
			continue
		}
		content, err := os.ReadFile(folder.metaPath("blobs", filepath.Base(key)))
		if err != nil {
			return fmt.Errorf("read the local result: %w", err)
		}
		if err := deploy.StoreBlob(ctx, c, key, content); err != nil {
			return err
		}
	}
	return nil
}
