package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// maxParallelFiles is the maximum number of files that an execution stores or writes concurrently.
// Each transfer blocks on disk I/O.
const maxParallelFiles = 16

// assetFiles tracks the files that an execution has stored or is storing.
type assetFiles struct {
	sem chan struct{} // limits concurrent transfers

	mu     sync.Mutex // guards stored
	stored map[string]storedFile
}

type storedFile struct {
	size     int64
	storedAt time.Time
}

func newAssetFiles() *assetFiles {
	return &assetFiles{sem: make(chan struct{}, maxParallelFiles), stored: map[string]storedFile{}}
}

func (f *assetFiles) add(key string, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stored[key] = storedFile{size, time.Now()}
}

// size returns the size of a file that the execution has stored, and whether enough of its lease
// remains.
func (f *assetFiles) size(key string) (size int64, leased, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, ok := f.stored[key]
	return s.size, ok && time.Since(s.storedAt) < blob.Lease/2, ok
}

// transferAsync runs a file operation, subject to maxParallelFiles, in parallel with the process's
// other requests.
func (e *execution) transferAsync(do func() error, done func(error)) {
	e.a.wg.Go(func() {
		select {
		case e.files.sem <- struct{}{}:
			err := do()
			<-e.files.sem
			done(err)
		case <-e.ctx.Done():
			done(e.ctx.Err())
		}
	})
}

// UploadBlob stores a file.
func (e *execution) UploadBlob(path string, reply func(string, error)) {
	var key string
	e.transferAsync(func() (err error) {
		key, err = e.upload(path)
		return err
	}, func(err error) { reply(key, err) })
}

func (e *execution) upload(path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("%q is not an absolute path", path)
	}
	f, err := e.a.Values.User.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the file: %w", err)
	}
	defer f.Close()
	key, size, err := e.a.Values.Blobs.PutFile(e.ctx, f, blob.NoAdoption)
	if err != nil {
		return "", fmt.Errorf("store %s: %w", path, err)
	}
	e.files.add(key, size)
	return key, nil
}

// DownloadBlob writes a blob to a file of the execution.
func (e *execution) DownloadBlob(key, path string, part pyexec.ByteRange, reply func(error)) {
	e.transferAsync(func() error { return e.download(key, path, part) }, reply)
}

func (e *execution) download(key, target string, part pyexec.ByteRange) error {
	if blob.CheckKey(key) != nil {
		return fmt.Errorf("blob not found: %s", key)
	}
	if !filepath.IsAbs(target) {
		return fmt.Errorf("%q is not an absolute path", target)
	}
	source, err := e.a.Values.Blobs.Path(e.ctx, key)
	if errors.Is(err, blob.ErrNotFound) {
		return fmt.Errorf("blob not found: %s", key)
	}
	if err != nil {
		return err
	}
	src, err := os.Open(source)
	if err != nil {
		return err
	}
	defer src.Close()
	if _, err := src.Seek(part.Offset, io.SeekStart); err != nil {
		return err
	}
	var content io.Reader = src
	if part.Length != nil {
		content = io.LimitReader(src, *part.Length)
	}
	if err := e.a.Values.User.Do(func() error { return writeCopy(content, target) }); err != nil {
		return fmt.Errorf("cannot write %s: %w", target, err)
	}
	return nil
}

// writeCopy writes a file atomically, replacing any existing one.
func writeCopy(src io.Reader, target string) error {
	dir := filepath.Dir(target)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	dst, err := atomicfile.Create(target, atomicfile.Options{Perm: 0o666, Prefix: ".coflux-"})
	if err != nil {
		return err
	}
	defer dst.Discard()
	if _, err := io.Copy(dst, src); err != nil {
		return err
	}
	return dst.Commit()
}

// PersistAsset creates an asset: it stores the file list and asks the leader to create the asset's
// row.
func (e *execution) PersistAsset(req pyexec.AssetRequest, reply func(pyexec.AssetReply, error)) {
	e.do(func() {
		list, err := e.assetList(req)
		var r *core.PersistAsset
		if err == nil {
			r, err = e.a.Values.storeAssetList(e.ctx, list)
		}
		if err != nil {
			reply(pyexec.AssetReply{}, err)
			return
		}
		r.Execution = e.id
		e.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply(pyexec.AssetReply{}, errors.New(p.Err.Message))
				return
			}
			ref, err := encodeReference(*p.Response.Asset)
			reply(pyexec.AssetReply{AssetID: p.Response.Asset.ID, Reference: ref}, err)
		})
	})
}

// assetList returns an asset's file list. All the files are stored, and are retained until a row
// refers to them.
func (e *execution) assetList(req pyexec.AssetRequest) (asset.List, error) {
	list := asset.List{Name: req.Name, Entries: map[string]asset.Entry{}}
	if req.Name != nil && *req.Name == "" {
		list.Name = nil
	}
	toRenew := map[string]bool{}
	for path, raw := range req.Entries {
		var entry asset.Entry
		if err := json.Unmarshal(raw, &entry); err != nil {
			return list, fmt.Errorf("%s: %w", path, err)
		}
		size, leased, ok := e.files.size(entry.BlobKey)
		if ok {
			entry.Size = size
		}
		if !leased {
			toRenew[entry.BlobKey] = true
		}
		list.Entries[path] = entry
	}
	for _, name := range slices.Sorted(maps.Keys(req.Files)) {
		if !filepath.IsLocal(name) || filepath.Clean(name) != name {
			return list, fmt.Errorf("%q is not a valid path in an asset: it must not contain \"..\" or start with a slash", name)
		}
		if _, ok := list.Entries[name]; ok {
			return list, fmt.Errorf("the asset would have two files with the path %s: store them with upload_blob, and pass entries with distinct paths", name)
		}
		key, err := e.upload(req.Files[name])
		if err != nil {
			return list, err
		}
		size, _, _ := e.files.size(key)
		list.Entries[name] = asset.Entry{BlobKey: key, Size: size, Metadata: fileMetadata(name)}
	}
	err := e.a.Values.Blobs.Hold(e.ctx, slices.Collect(maps.Keys(toRenew)))
	return list, err
}

// fileMetadata returns the metadata of a file stored under name: its media type, if the name
// implies one.
func fileMetadata(name string) map[string]any {
	mediaType, _, _ := strings.Cut(mime.TypeByExtension(filepath.Ext(name)), ";")
	if mediaType == "" {
		return nil
	}
	return map[string]any{"type": mediaType}
}

// GetAsset reads an asset's file list and records the asset as a dependency of the execution.
func (e *execution) GetAsset(id string, reply func(pyexec.AssetEntries, error)) {
	e.do(func() {
		e.sendRequest(&core.UseAsset{Execution: e.id, Asset: id}, func(p core.Reply) {
			if p.Err != nil {
				message := p.Err.Message
				if p.Err.Code == core.CodeNotFound {
					message = "not_found: " + message
				}
				reply(pyexec.AssetEntries{}, errors.New(message))
				return
			}
			e.do(func() { reply(e.a.Values.entries(e.ctx, p.Response.Asset.BlobKey)) })
		})
	})
}

// storeAssetList stores an asset's file list and returns the request that creates its row.
func (v Values) storeAssetList(ctx context.Context, list asset.List) (*core.PersistAsset, error) {
	data, err := asset.Encode(list)
	if err != nil {
		return nil, err
	}
	r := &core.PersistAsset{Count: len(list.Entries), Size: list.Size()}
	if list.Name != nil {
		r.Name = *list.Name
	}
	if path, entry, ok := list.SingleFile(); ok {
		metadata, _ := json.Marshal(entry.Metadata) // cannot fail: decoded from JSON or built here
		r.Entry = &state.AssetEntry{Path: path, BlobKey: entry.BlobKey, Size: entry.Size, Metadata: metadata}
	}
	r.BlobKey, _, err = v.Blobs.Put(ctx, bytes.NewReader(data))
	return r, err
}

// entries reads an asset's file list.
func (v Values) entries(ctx context.Context, key string) (pyexec.AssetEntries, error) {
	file, err := v.Blobs.Path(ctx, key)
	if err != nil {
		return pyexec.AssetEntries{}, fmt.Errorf("cannot fetch the asset's file list: %w", err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return pyexec.AssetEntries{}, fmt.Errorf("read the asset's file list: %w", err)
	}
	var list pyexec.AssetEntries
	err = json.Unmarshal(data, &list)
	return list, err
}
