package archive

import (
	"bytes"
	"context"
	"encoding/gob"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// LargeBytes is the size from which a value, an asset or a part of a stream can expire before its
// run.
const LargeBytes = 64 << 10

// Kind is the kind of content that uses disk space.
type Kind uint8

// The kinds of content.
const (
	KindValue Kind = iota // including stream items
	KindFile              // including assets
	KindLog               // including metrics
	KindRecord
	NumKinds
)

// Blob is a blob that a run keeps.
type Blob struct {
	ID    uint64 // see BlobID
	Size  int64
	Kind  Kind
	Large bool // it can expire before its run
}

// BlobID returns a short form of a key, for counting shared content once.
func BlobID(key string) uint64 { return xxhash.Sum64String(key) }

// Contents lists what rows refer to.
type Contents struct {
	Blobs []Blob
	// Needs lists the runs whose results, inputs or streams the rows can read. Links lists those
	// whose outcomes they share, and Calls those that they have called as workflows.
	Needs, Links, Calls []string
	// Assets lists the IDs of the assets and files that are nested in values.
	Assets []string
	// Unreported lists the content that may refer to further runs and assets.
	Unreported []Unreported
}

// Inventory describes what a run keeps on disk.
type Inventory struct {
	Run, Workflow string
	FinishedAt    int64     // when its last execution ended, in log time
	RecordBytes   int64     // its share of its archive file
	Contents      *Contents // nil if it refers to nothing
	// HasUnknownSteps reports that retention must not delete it. See UnknownStep.
	HasUnknownSteps bool
}

// inventoryFormat is the suffix of the file that caches the inventories of an archive file, as a
// gob. Like an index file, it can be deleted at any time.
const inventoryFormat = ".inventory3"

// Inventories describes all runs in the file of a pack, including those that the pack no longer has.
func (p *Reader) Inventories(ctx context.Context, v *state.View, pack *state.Pack) (runs []Inventory, err error) {
	if pack.Runs == "" {
		return nil, nil
	}
	path := filepath.Join(p.indexDir, pack.BlobKey+inventoryFormat)
	if data, err := os.ReadFile(path); err == nil && p.indexDir != "" && gob.NewDecoder(bytes.NewReader(data)).Decode(&runs) == nil {
		return runs, nil
	}
	if p.isFileLost(ctx, v, pack) {
		return lostInventories(pack), nil
	}
	file, err := p.open(ctx, pack.BlobKey)
	if err != nil {
		return nil, err
	}
	var total int64
	for _, s := range file.Runs() {
		total += int64(s.Size)
	}
	runs = nil
	for s, effects := range file.All(&err) {
		rows, err := decodeRows(effects)
		if err != nil {
			return nil, err
		}
		run, err := p.Inventory(ctx, v, rows)
		if err != nil {
			return nil, err
		}
		run.RecordBytes = pack.Size * int64(s.Size) / max(total, 1)
		run.HasUnknownSteps = len(s.UnknownSteps) > 0
		runs = append(runs, run)
	}
	var data bytes.Buffer
	if err == nil && p.indexDir != "" && gob.NewEncoder(&data).Encode(runs) == nil {
		p.saveIndex(path, data.Bytes())
	}
	return runs, err
}

func decodeRows(effects []state.Effect) (rows []state.Row, err error) {
	rows = make([]state.Row, len(effects))
	for i := 0; i < len(rows) && err == nil; i++ {
		rows[i], err = effects[i].Decode()
	}
	return rows, err
}

// Inventory describes the rows of a run, or other rows.
func (p *Reader) Inventory(ctx context.Context, v *state.View, rows []state.Row) (run Inventory, err error) {
	s := scanner{Reader: p, ctx: ctx, view: v}
	for _, row := range rows {
		s.addRow(row)
		switch row := row.(type) {
		case *state.Run:
			run.Run, run.Workflow = row.ID, row.Module+"/"+row.Target
		case *state.Execution:
			run.FinishedAt = max(run.FinishedAt, row.CompletedAt)
		}
	}
	slices.Sort(s.Needs)
	needs := slices.DeleteFunc(slices.Compact(s.Needs), func(id string) bool { return id == run.Run })
	slices.Sort(s.Assets)
	if len(s.Blobs)+len(needs)+len(s.Assets)+len(s.Unreported) > 0 {
		run.Contents = &Contents{s.Blobs, slices.Clone(needs), s.Links, s.Calls, slices.Clone(slices.Compact(s.Assets)), s.Unreported}
	}
	if s.err != nil {
		return run, s.err
	}
	return run, ctx.Err()
}

// scanner collects the contents of rows.
type scanner struct {
	*Reader
	Contents
	ctx  context.Context
	view *state.View
	// expire replaces the keys of large blobs in the rows with state.ExpiredKey.
	expire bool
	large  map[string]bool // by each key that was added
	err    error
}

func (s *scanner) addRow(row state.Row) {
	state.ForEach(row, s.addValue)
	state.ForEach(row, func(e *state.Error) {
		if e.Pickle != "" && s.addNested(idsInPickle(s.view, e.Pickle)) {
			e.Pickle = ""
		}
	})
	switch row := row.(type) {
	case *state.Execution:
		if r := row.Result; r != nil && r.Link != "" && r.Value == nil && state.ExtractRunID(r.Link) != row.Run {
			s.Links = append(s.Links, state.ExtractRunID(r.Link))
			if s.need(r.Link); r.Type == state.ResultSpawned {
				s.Calls = append(s.Calls, state.ExtractRunID(r.Link))
			}
		}
	case *state.Dependency:
		if s.addAsset(&row.BlobKey); row.BlobKey == "" {
			s.need(row.On)
		}
	case *state.TriggerEvent:
		s.need(row.ResultOf)
	case *state.PersistedAsset:
		s.addAsset(&row.BlobKey)
	case *state.Chunk:
		s.addList(&row.BlobKey, func() (Contents, error) { return s.chunkContents(row) })
		if s.expire && row.BlobKey == state.ExpiredKey {
			row.RefsKey = ""
		}
	}
}

func (s *scanner) need(id string) { s.Needs = append(s.Needs, state.ExtractRunID(id)) }

// streamID matches the ID of a stream in JSON.
var streamID = regexp.MustCompile(`"id"\s*:\s*"(\w+):\d+_\d+"`)

func (s *scanner) addValue(v *state.Value) {
	s.addBlob(&v.BlobKey, v.Size, KindValue)
	if v.Sealed != nil {
		s.addBlob(&v.Sealed.BlobKey, v.Sealed.Size, KindValue)
	}
	for i := range v.References {
		switch r := &v.References[i]; r.Kind {
		case state.KindExecution, state.KindInput:
			s.need(r.ID)
		case state.KindAsset:
			s.addAsset(&r.BlobKey)
		default:
			s.addBlob(&r.BlobKey, r.Size, KindValue)
		}
	}
	if bytes.Contains(v.Data, []byte(`"stream"`)) {
		for _, match := range streamID.FindAllSubmatch(v.Data, -1) {
			s.need(string(match[1]))
		}
	}
	if v.Expired() {
		return // it cannot be read, so it keeps nothing that is nested in it
	}
	nested := v.HeldIDs()
	if s.Unreported = append(s.Unreported, unreportedParts(v)...); v.Pickle != "" {
		nested = slices.Concat(nested, idsInPickle(s.view, v.Pickle))
	}
	if s.addNested(nested) {
		v.BlobKey, v.Size, v.Data, v.Pickle = state.ExpiredKey, v.Size+int64(len(v.Data)), nil, ""
	}
}

// addNested adds the runs and assets that are nested in a value. It reports whether the value has
// to expire, because one of the assets does.
func (s *scanner) addNested(ids []string) (expires bool) {
	for _, id := range ids {
		if state.IsRunID(id) {
			s.need(id)
			continue
		}
		if a := s.view.Asset(id); a != nil {
			key := a.BlobKey
			s.addAsset(&key)
			expires = expires || key == state.ExpiredKey
		}
		s.Assets = append(s.Assets, id)
	}
	return expires
}

// maxBlobBytes bounds the sizes that clients report, so that no sum overflows.
const maxBlobBytes = 1 << 40

func (s *scanner) addBlob(key *string, size int64, kind Kind) {
	s.add(key, func() Contents {
		return Contents{Blobs: []Blob{{ID: BlobID(*key), Size: min(max(size, 0), maxBlobBytes), Kind: kind}}}
	})
}

// add adds everything that a key keeps, which can expire only as a whole.
func (s *scanner) add(key *string, read func() Contents) {
	if *key == "" || *key == state.ExpiredKey || s.err != nil {
		return
	}
	large, seen := s.large[*key]
	if !seen {
		c, size := read(), int64(0)
		for _, b := range c.Blobs {
			size += b.Size
		}
		large = size >= LargeBytes
		for _, b := range c.Blobs {
			b.Large = large
			s.Blobs = append(s.Blobs, b)
		}
		if s.large == nil {
			s.large = map[string]bool{}
		}
		s.large[*key], s.Needs = large, append(s.Needs, c.Needs...)
		s.Assets, s.Unreported = append(s.Assets, c.Assets...), append(s.Unreported, c.Unreported...)
	}
	if large && s.expire {
		*key = state.ExpiredKey
	}
}

// addList is like add, for a blob that has to be read because it refers to others.
func (s *scanner) addList(key *string, read func() (Contents, error)) {
	s.add(key, func() Contents {
		c, ok := s.listed.Get(*key)
		if !ok {
			if c, s.err = read(); s.err == nil && len(c.Blobs) > 0 && len(c.Blobs) <= maxCachedBlobs {
				s.listed.Add(*key, c)
			}
		}
		return c
	})
}

// Reader.listed caches up to maxCachedContents lists, each with up to maxCachedBlobs blobs.
const maxCachedContents, maxCachedBlobs = 4096, 128

func (s *scanner) addAsset(key *string) {
	s.addList(key, func() (c Contents, err error) {
		id, _ := assets.AssetID(*key)
		row := s.view.Asset(id)
		if row == nil {
			return c, nil
		}
		if e := row.Entry; e != nil {
			return Contents{Blobs: []Blob{{ID: BlobID(e.BlobKey), Size: e.Size, Kind: KindFile}}}, nil
		}
		if s.isLost(s.ctx, s.view, *key) {
			return c, nil
		}
		data, err := s.readBlob(s.ctx, *key)
		if err != nil {
			return c, fmt.Errorf("cannot read the file list of asset %s: %w", id, err)
		}
		list, err := asset.Decode(data)
		c.Blobs = append(c.Blobs, Blob{ID: BlobID(*key), Size: int64(len(data)), Kind: KindFile})
		for _, e := range list.Entries {
			c.Blobs = append(c.Blobs, Blob{ID: BlobID(e.BlobKey), Size: e.Size, Kind: KindFile})
		}
		return c, err
	})
}

func (s *scanner) chunkContents(chunk *state.Chunk) (Contents, error) {
	if s.isLost(s.ctx, s.view, chunk.BlobKey) {
		return Contents{}, nil
	}
	inner := scanner{Reader: s.Reader, ctx: s.ctx, view: s.view}
	size, err := s.forEachItems(s.ctx, chunk, func(items []state.Value) { inner.addRow(&state.Chunk{Items: items}) })
	if err != nil {
		return Contents{}, err
	}
	inner.addBlob(&chunk.BlobKey, size, KindValue)
	return inner.Contents, inner.err
}

// forEachItems calls visit for each block of items in the file of a chunk, whose size it returns.
func (p *Reader) forEachItems(ctx context.Context, chunk *state.Chunk, visit func([]state.Value)) (size int64, err error) {
	data, err := p.readBlob(ctx, chunk.BlobKey)
	id, _ := state.ParseStreamID(chunk.Stream)
	for next := chunk.First; err == nil && next < chunk.Next(); {
		var items []state.Value
		if items, err = readItems(bytes.NewReader(data), int64(len(data)), id, next); err == nil {
			visit(items)
			next += int64(len(items))
		}
	}
	if err != nil {
		return 0, fmt.Errorf("cannot read the items of stream %s: %w", chunk.Stream, err)
	}
	return int64(len(data)), nil
}
