// Package logstore stores the data that a node must neither lose nor misread: Raft's log and stable
// values, and small checksummed files. It detects and reports damage instead of returning bad data.
package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Backend is the storage underlying a Store: a bbolt file, or memory in tests.
type Backend interface {
	raft.LogStore
	raft.StableStore
}

// Store holds Raft's log and its few stable values, and detects damage. bbolt returns entries with
// flipped bits as if they were valid, so every entry carries
//
//	Extensions = 0x01 | crc32c(index, term, type, data), big endian
//
// which is written when an entry is first stored, and verified whenever it is read or stored again
// (so a follower checks the leader's bytes). Every stable value is followed by its crc32c. Store
// also handles failed operations: a full disk fails the write, and any other error halts the node,
// because the disk's contents are unknown after a failed fsync.
type Store struct {
	backend      Backend
	file         string // named in errors
	close        func() error
	halt         func(error)
	damaged      atomic.Pointer[DamageError]
	running      atomic.Bool   // false while opening: errors are returned, nothing is halted
	stopped      chan struct{} // closed to abort writes that are waiting for disk space
	appends      appendLatencies
	writingSince atomic.Pointer[time.Time] // nil unless a write is in progress
}

var _ Backend = (*Store)(nil)

// New returns a Store that writes to a backend. halt is called when the node must not continue; see
// Run.
func New(backend Backend, halt func(error)) *Store {
	return &Store{backend: backend, file: "the in-memory log", close: func() error { return nil }, halt: halt, stopped: make(chan struct{})}
}

// File returns the path of the log.
func (s *Store) File() string { return s.file }

// Damage returns the first damage that was detected, or nil. Raft flattens the errors of its store
// into strings.
func (s *Store) Damage() *DamageError { return s.damaged.Load() }

// Size returns the index of the first entry and the size on disk in bytes. Unlike the other
// methods, it never terminates the calling goroutine.
func (s *Store) Size() (firstIndex uint64, bytes int64) {
	s.withRecover(func() (err error) { firstIndex, err = s.backend.FirstIndex(); return err })
	if info, err := os.Stat(s.file); err == nil {
		bytes = info.Size()
	}
	return firstIndex, bytes
}

// Run marks the store as in use by Raft. From then on, damage and failed writes call halt and
// terminate the calling goroutine, because Raft would react to them by panicking on one of its own
// goroutines.
func (s *Store) Run() { s.running.Store(true) }

// Stop aborts writes that are waiting for disk space. It is called once, before Raft shuts down.
func (s *Store) Stop() { close(s.stopped) }

// Close closes the log. Raft must have shut down.
func (s *Store) Close() error {
	s.running.Store(false)
	return s.close()
}

const crcVersion = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func entryChecksum(l *raft.Log) uint32 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[0:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	return crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, l.Data)
}

func encodeChecksum(l *raft.Log) []byte {
	return binary.BigEndian.AppendUint32([]byte{crcVersion}, entryChecksum(l))
}

func hasValidChecksum(l *raft.Log) bool {
	return len(l.Extensions) == 5 && l.Extensions[0] == crcVersion && binary.BigEndian.Uint32(l.Extensions[1:]) == entryChecksum(l)
}

func (s *Store) FirstIndex() (i uint64, err error) {
	err = s.guard("read the first index", func() (e error) { i, e = s.backend.FirstIndex(); return })
	return i, err
}

func (s *Store) LastIndex() (i uint64, err error) {
	err = s.guard("read the last index", func() (e error) { i, e = s.backend.LastIndex(); return })
	return i, err
}

func (s *Store) GetLog(index uint64, l *raft.Log) error {
	return s.guard("read an entry", func() error {
		if err := s.backend.GetLog(index, l); err != nil {
			if errors.Is(err, raft.ErrLogNotFound) {
				return err
			}
			return s.damage(fmt.Sprintf("entry %d cannot be read", index), err)
		}
		if l.Index != index || !hasValidChecksum(l) {
			return s.damage(fmt.Sprintf("entry %d does not match its checksum", index), nil)
		}
		return nil
	})
}

func (s *Store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *Store) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		if len(l.Extensions) == 0 {
			l.Extensions = encodeChecksum(l)
		} else if !hasValidChecksum(l) {
			return fmt.Errorf("entry %d arrived damaged: it does not match the leader's checksum", l.Index)
		}
	}
	defer func(start time.Time) { s.appends.record(time.Since(start)) }(time.Now())
	defer s.beginWrite()()
	return s.guard("store entries", func() error { return s.backend.StoreLogs(logs) })
}

func (s *Store) DeleteRange(from, to uint64) error {
	return s.guard("delete entries", func() error { return s.backend.DeleteRange(from, to) })
}

func (s *Store) Set(key, val []byte) error {
	return s.retryWhileFull("store "+string(key), func() error {
		defer s.beginWrite()()
		return s.backend.Set(key, binary.BigEndian.AppendUint32(append([]byte(nil), val...), crc32.Checksum(val, castagnoli)))
	})
}

func (s *Store) Get(key []byte) (val []byte, err error) {
	err = s.guard("read "+string(key), func() error {
		raw, err := s.backend.Get(key)
		if err != nil {
			return err // Raft detects a missing value by the exact error string
		}
		n := len(raw) - 4
		if n < 0 || binary.BigEndian.Uint32(raw[n:]) != crc32.Checksum(raw[:n], castagnoli) {
			return s.damage(fmt.Sprintf("the value %s does not match its checksum", key), nil)
		}
		val = raw[:n]
		return nil
	})
	return val, err
}

func (s *Store) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

func (s *Store) GetUint64(key []byte) (uint64, error) {
	raw, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(raw) != 8 {
		return 0, s.guard("read "+string(key), func() error { return s.damage(fmt.Sprintf("the value %s is not a number", key), nil) })
	}
	return binary.BigEndian.Uint64(raw), nil
}

func (s *Store) damage(reason string, err error) error {
	return &DamageError{File: s.file, Reason: reason, Err: err}
}

// guard runs one operation. It converts bbolt's panics, and faults in its mapped memory (a
// truncated file), into a DamageError. After Run, damage and failed writes terminate the calling
// goroutine.
func (s *Store) guard(action string, op func() error) error {
	err := s.withRecover(op)
	switch {
	case err == nil, errors.Is(err, raft.ErrLogNotFound), err.Error() == "not found", outOfSpace(err):
		return err
	}
	var damage *DamageError
	if errors.As(err, &damage) {
		s.damaged.CompareAndSwap(nil, damage)
	}
	if !s.running.Load() {
		return err
	}
	if damage == nil {
		err = &HaltError{Reason: "it cannot " + action + " in " + s.file, Err: err}
	}
	s.halt(err)
	runtime.Goexit()
	return nil
}

func (s *Store) withRecover(op func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = s.damage("the log store cannot be read", fmt.Errorf("%v", r))
		}
	}()
	return op()
}

// retryWhileFull retries op until there is disk space. Raft panics if it cannot record its term or
// vote, and a node that cannot record its vote must not respond.
func (s *Store) retryWhileFull(action string, op func() error) error {
	for {
		err := s.guard(action, op)
		if err == nil || !outOfSpace(err) || !s.running.Load() {
			return err
		}
		select {
		case <-s.stopped:
			runtime.Goexit()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func outOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
