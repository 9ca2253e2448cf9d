package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

func boltOptions(file string) raftboltdb.Options {
	return raftboltdb.Options{
		Path: file,
		BoltOptions: &bbolt.Options{
			Timeout:        time.Second,
			NoFreelistSync: true, // rebuild the free list on open instead of writing it on each commit
			FreelistType:   bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: true,
	}
}

// Create atomically creates an empty log: the file appears under its name only when it is complete.
func Create(file string) error {
	tempFile := filepath.Join(filepath.Dir(file), atomicfile.TempPrefix+"log")
	store, err := raftboltdb.New(boltOptions(tempFile))
	if err == nil {
		err = store.Close()
	}
	if err == nil {
		err = errors.Join(os.Rename(tempFile, file), atomicfile.SyncDir(filepath.Dir(file)))
	}
	if err != nil {
		return fmt.Errorf("create the log %s: %w", file, err)
	}
	return nil
}

// Open opens a log. See New for the meaning of halt.
func Open(file string, halt func(error)) (*Store, error) {
	bolt, err := openBolt(file)
	if err != nil {
		return nil, err
	}
	s := New(bolt, halt)
	s.file, s.close = file, bolt.Close
	return s, nil
}

// OpenReadOnly opens the log of a stopped node for inspection.
func OpenReadOnly(file string) (*Store, error) {
	if err := checkBolt(file); err != nil {
		return nil, err
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: file, MsgpackUseNewTimeFormat: true,
		BoltOptions: &bbolt.Options{Timeout: time.Second, ReadOnly: true}})
	if err != nil {
		return nil, fmt.Errorf("cannot open the log %s: %w", file, err)
	}
	s := New(bolt, nil)
	s.file, s.close = file, bolt.Close
	return s, nil
}

// openBolt opens the file. It converts bbolt's reactions to a damaged file, including panics and
// faults in its mapped memory, into a DamageError.
func openBolt(file string) (store *raftboltdb.BoltStore, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = &DamageError{File: file, Reason: "it cannot be opened", Err: fmt.Errorf("%v", r)}
		}
	}()
	if err := checkBolt(file); err != nil {
		return nil, err
	}
	store, err = raftboltdb.New(boltOptions(file))
	for _, damage := range []error{bolterrors.ErrInvalid, bolterrors.ErrChecksum, bolterrors.ErrVersionMismatch} {
		if errors.Is(err, damage) {
			return nil, &DamageError{File: file, Reason: "it cannot be opened", Err: err}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open the log %s: %w", file, err)
	}
	return store, nil
}
