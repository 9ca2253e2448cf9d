package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/backup"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// Restore makes the data directory for the first node of a new mesh, from a backup and those that it builds on, in any order. Each is at a place
// (backup.Open). The newest one gives the state. The directory must be empty or missing. It appears only when it is complete.
func Restore(ctx context.Context, file string, bases []string, dataDir string) (contents backup.Contents, err error) {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		return contents, err
	}
	if entries, err := os.ReadDir(dir); err == nil && len(entries) > 0 {
		return contents, fmt.Errorf("%s is not empty: a backup is restored into a directory of its own", dataDir)
	}
	work := filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)+".restoring")
	if err := os.RemoveAll(work); err != nil { // of a restore that was killed
		return contents, fmt.Errorf("cannot write beside %s: %w", dataDir, err)
	}
	defer os.RemoveAll(work) // renamed by then, unless an error is on its way
	r := &restoring{ctx: ctx, dir: work, missing: map[string]bool{}}
	if file, bases, err = r.newestFirst(file, bases); err != nil {
		return contents, err
	}
	if contents, err = r.read(file, backup.Parts{State: r.state, Keys: r.keys, Blob: r.blob}); err == nil {
		err = r.fromBases(contents, bases)
	}
	if r.blobs != nil {
		err = errors.Join(err, r.blobs.Close())
	}
	if err != nil {
		return contents, err
	}
	if err := os.Remove(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return contents, fmt.Errorf("cannot take the place of %s: %w", dataDir, err)
	}
	if err := os.Rename(work, dir); err != nil {
		return contents, fmt.Errorf("cannot put the data directory in its place: %w", err)
	}
	return contents, logstore.SyncDir(filepath.Dir(dir))
}

// restoring is a data directory that is being made.
type restoring struct {
	ctx     context.Context
	dir     string
	blobs   *blob.Local
	missing map[string]bool // blobs that the state names and that were not read yet
}

func (r *restoring) read(file string, parts backup.Parts) (backup.Contents, error) {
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

func (r *restoring) state(_ int64, in io.Reader) error {
	tables := state.New()
	if err := tables.Restore(in); err != nil {
		return err
	}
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

func (r *restoring) keys(keys []string) error {
	for _, key := range keys {
		r.missing[key] = true
	}
	return nil
}

func (r *restoring) blob(key string, _ int64, in io.Reader) error {
	if !r.missing[key] {
		return nil
	}
	delete(r.missing, key)
	return r.blobs.PutKey(r.ctx, key, in)
}

// newestFirst puts the newest of several backups in front, because its state is restored, in whatever order they were named.
func (r *restoring) newestFirst(file string, bases []string) (newest string, rest []string, err error) {
	if len(bases) == 0 {
		return file, nil, nil
	}
	all := append([]string{file}, bases...)
	at, savedAt := 0, int64(-1)
	for i, file := range all {
		info, err := r.info(file)
		if err != nil {
			return "", nil, err
		}
		if info.SavedAt > savedAt {
			at, savedAt = i, info.SavedAt
		}
	}
	return all[at], append(all[:at:at], all[at+1:]...), nil
}

// fromBases reads the blobs that the backup leaves out from the backups that it builds on.
func (r *restoring) fromBases(c backup.Contents, files []string) error {
	left := append([]string{}, files...)
	for base, name := c.Base, c.BaseName; len(r.missing) > 0; {
		if base == "" {
			return fmt.Errorf("%w: the state names %d blobs that are in no backup", backup.ErrDamaged, len(r.missing))
		}
		found := -1
		for i, file := range left {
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
			return fmt.Errorf("%d blobs are in the backup %s that this one builds on, which was called %s: name it too", len(r.missing), base, name)
		}
		info, err := r.read(left[found], backup.Parts{Blob: r.blob})
		if err != nil {
			return err
		}
		base, name, left = info.Base, info.BaseName, append(left[:found], left[found+1:]...)
	}
	return nil
}

// errEnough ends the reading of a backup whose information was wanted.
var errEnough = errors.New("enough was read")

func (r *restoring) info(file string) (info backup.Info, err error) {
	_, err = r.read(file, backup.Parts{Info: func(i backup.Info) error { info = i; return errEnough }})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return info, err
}
