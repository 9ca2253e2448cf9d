package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/backup"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// Restored describes a restored backup.
type Restored struct {
	backup.Contents
	// OnceGaps describes the keys of once= that the new mesh may lack.
	OnceGaps []apitype.OnceGap `json:"onceGaps"`
}

// Restore creates the data directory for the first node of a new mesh from a backup and its bases,
// given in any order. Each is a location accepted by backup.Open. The state comes from the newest
// backup. The directory must be empty or not exist, and appears only once it is complete.
func Restore(ctx context.Context, file string, bases []string, dataDir string) (contents Restored, err error) {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return contents, err
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
		return contents, fmt.Errorf("%s is not empty: restore a backup into an empty or new directory", dataDir)
	}
	tmpDir := filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)+".restoring")
	if err := os.RemoveAll(tmpDir); err != nil { // left by a restore that was killed
		return contents, fmt.Errorf("cannot remove an unfinished restore next to %s: %w", dataDir, err)
	}
	defer os.RemoveAll(tmpDir) // already renamed, unless there was an error
	r := &restorer{ctx: ctx, dir: tmpDir, missing: map[string]bool{}}
	if file, bases, err = r.newestFirst(file, bases); err != nil {
		return contents, err
	}
	if contents.Contents, err = r.read(file, backup.Parts{State: r.state, Keys: r.keys, Blob: r.blob}); err == nil {
		contents.OnceGaps, err = r.gaps, r.readBases(contents.Contents, bases)
	}
	if r.blobs != nil {
		err = errors.Join(err, r.blobs.Close())
	}
	if err != nil {
		return contents, err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return contents, fmt.Errorf("cannot replace %s: %w", dataDir, err)
	}
	if err := os.Rename(tmpDir, dir); err != nil {
		return contents, fmt.Errorf("cannot move the data directory into place: %w", err)
	}
	return contents, atomicfile.SyncDir(filepath.Dir(dir))
}

// restorer builds a data directory from backups.
type restorer struct {
	ctx     context.Context
	dir     string
	blobs   *blob.Local
	missing map[string]bool // blobs referenced by the state that have not been read yet
	gaps    []apitype.OnceGap
}

func (r *restorer) read(file string, parts backup.Parts) (backup.Contents, error) {
	f, err := backup.Open(r.ctx, file)
	if err != nil {
		return backup.Contents{}, err
	}
	defer f.Close()
	contents, err := backup.Read(f, parts)
	if err != nil {
		err = fmt.Errorf("%s: %w", file, err)
	}
	return contents, err
}

func (r *restorer) state(_ int64, in io.Reader) error {
	tables := state.New()
	if err := tables.Restore(in); err != nil {
		return err
	}
	r.gaps = successorGaps(tables.View())
	if err := beginSuccessor(tables, "the mesh was restored from a backup"); err != nil {
		return err
	}
	if err := consensus.Seed(r.dir, tables.Freeze(), hclog.NewNullLogger()); err != nil {
		return err
	}
	var err error
	r.blobs, err = blob.Open(r.dir, nil)
	return err
}

func (r *restorer) keys(keys []string) error {
	for _, key := range keys {
		r.missing[key] = true
	}
	return nil
}

func (r *restorer) blob(key string, _ int64, in io.Reader) error {
	if !r.missing[key] {
		return nil
	}
	delete(r.missing, key)
	return r.blobs.PutKey(r.ctx, key, in)
}

// newestFirst separates the newest backup from the rest, because the state is restored from the
// newest backup regardless of the order in which the backups were given.
func (r *restorer) newestFirst(file string, bases []string) (newest string, rest []string, err error) {
	if len(bases) == 0 {
		return file, nil, nil
	}
	all := append([]string{file}, bases...)
	newestIndex, savedAt := 0, int64(-1)
	for i, file := range all {
		info, err := r.info(file)
		if err != nil {
			return "", nil, err
		}
		if info.SavedAt > savedAt {
			newestIndex, savedAt = i, info.SavedAt
		}
	}
	return all[newestIndex], append(all[:newestIndex:newestIndex], all[newestIndex+1:]...), nil
}

// readBases reads, from the base backups, the blobs that an incremental backup omits.
func (r *restorer) readBases(c backup.Contents, files []string) error {
	remaining := append([]string{}, files...)
	for base, name := c.Base, c.BaseName; len(r.missing) > 0; {
		if base == "" {
			return fmt.Errorf("%w: the state references %d blobs that are not in any backup", backup.ErrCorrupt, len(r.missing))
		}
		found := -1
		for i, file := range remaining {
			info, err := r.info(file)
			if err != nil {
				return err
			}
			if info.ID == base {
				found = i
				break
			}
		}
		if found < 0 {
			return fmt.Errorf("%d blobs are in the base backup %s, which was named %s: specify that backup too", len(r.missing), base, name)
		}
		info, err := r.read(remaining[found], backup.Parts{Blob: r.blob})
		if err != nil {
			return err
		}
		base, name, remaining = info.Base, info.BaseName, append(remaining[:found], remaining[found+1:]...)
	}
	return nil
}

// errStopReading stops reading a backup once its Info has been read.
var errStopReading = errors.New("stop reading")

func (r *restorer) info(file string) (info backup.Info, err error) {
	_, err = r.read(file, backup.Parts{Info: func(i backup.Info) error { info = i; return errStopReading }})
	if errors.Is(err, errStopReading) {
		err = nil
	}
	return info, err
}
