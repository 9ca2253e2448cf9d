package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/tidwall/gjson"
)

// maxBlobKeys is how many keys a segment's index holds; a segment with more is read again by
// References.
const maxBlobKeys = 4096

// blobKeys is the set of blobs that the entries of a segment reference.
type blobKeys struct {
	keys     map[string]struct{}
	overflow bool // more than maxBlobKeys: keys is empty, and the segment must be read
}

func (b *blobKeys) add(keys []string) {
	for _, key := range keys {
		if b.overflow {
			return
		}
		if b.keys == nil {
			b.keys = map[string]struct{}{}
		}
		b.keys[key] = struct{}{}
		if len(b.keys) > maxBlobKeys {
			b.keys, b.overflow = nil, true
		}
	}
}

// References calls yield with the key of each blob that an entry in this journal references: values
// that are blobs, and the fragments named by their references. A key may be yielded more than once.
// After an error the keys are incomplete, so no blob may be deleted.
func (j *Journal) References(yield func(key string)) error {
	for s := range shards {
		if err := j.indexShard(s); err != nil {
			return err
		}
		keys, overflowPaths := j.shardBlobs(s)
		for _, key := range keys {
			yield(key)
		}
		for _, path := range overflowPaths {
			if err := readBlobs(path, yield); err != nil {
				return err
			}
		}
	}
	return nil
}

// shardBlobs copies the keys from the indexes of a shard, so that yield is called without a lock.
func (j *Journal) shardBlobs(shard int) (keys, overflowPaths []string) {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	for _, seg := range j.shards[shard] {
		if seg.blobs.overflow {
			overflowPaths = append(overflowPaths, seg.path)
		}
		for key := range seg.blobs.keys {
			keys = append(keys, key)
		}
	}
	return keys, overflowPaths
}

func readBlobs(path string, yield func(key string)) error {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // dropped in the meantime
	}
	if err != nil {
		return fmt.Errorf("cannot read log segment: %w", err)
	}
	scan(b, 0, func(r record) bool {
		for _, key := range recordBlobKeys(r.payload) {
			yield(key)
		}
		return true
	})
	return nil
}

// At least one of blobMarkers occurs in the JSON of every entry that references a blob.
var blobMarkers = [][]byte{[]byte(`"blob"`), []byte(`"fragment"`)}

func mayHaveBlobs(data []byte) bool {
	return bytes.Contains(data, blobMarkers[0]) || bytes.Contains(data, blobMarkers[1])
}

// recordBlobKeys returns the blob keys in a record.
func recordBlobKeys(payload []byte) (keys []string) {
	forEachBlob(payload, func(key string, _ int64) { keys = append(keys, key) })
	return keys
}

// forEachBlob calls visit for each blob in a record.
func forEachBlob(payload []byte, visit func(key string, size int64)) {
	if !mayHaveBlobs(payload) {
		return
	}
	var b struct {
		Entries []struct {
			Values map[string]Value `json:"values"`
		} `json:"entries"`
	}
	if json.Unmarshal(payload, &b) != nil {
		return // no query can read it either
	}
	for _, e := range b.Entries {
		forEachValueBlob(e.Values, visit)
	}
}

// forEachValueBlob calls visit for each blob in the values of an entry.
func forEachValueBlob(values map[string]Value, visit func(key string, size int64)) {
	for _, v := range values {
		if v.Type == "blob" && v.Key != "" {
			visit(v.Key, v.Size)
		}
		if !bytes.Contains(v.References, blobMarkers[1]) {
			continue
		}
		var refs []json.RawMessage
		if json.Unmarshal(v.References, &refs) != nil {
			continue // not a list of references
		}
		for _, r := range refs {
			if key := fragmentBlob(r); key != "" {
				visit(key, gjson.GetBytes(r, "3").Int())
			}
		}
	}
}

// fragmentBlob returns the key in ["fragment", format, key, size, metadata], or "" for any other
// reference.
func fragmentBlob(raw json.RawMessage) string {
	var kind, format, key string
	fields := []any{&kind, &format, &key}
	if json.Unmarshal(raw, &fields) != nil || kind != "fragment" {
		return ""
	}
	return key
}
