package filescan

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

const (
	// missingFileRetention is how long a file's entry is retained after the file has disappeared,
	// in milliseconds. An unmounted share looks like an empty directory, and its files must not
	// count as new when they come back.
	missingFileRetention = 30 * 24 * 60 * 60 * 1000
	// maxMissingFiles is the maximum number of missing files that are tracked. The files that
	// disappeared most recently are kept.
	maxMissingFiles = MaxFiles
	// A table is split into parts of about filesPerPart files, so that a new file rewrites only
	// small blobs.
	filesPerPart, maxParts = 2000, 64
)

// Names of the parts. Version 0.1.0 reads and writes only the stamps, and leaves the other parts
// unchanged. So only the stamps determine which files have triggered a run, and a record may be
// missing.
const (
	stampsPrefix  = "files "
	recordsPrefix = "file records "
	scopePart     = "file patterns"
)

// identity is a hash of the path, size and modification time of a file.
type identity [12]byte

func fileIdentity(f File) identity {
	buf := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(f.Path), uint64(f.Size)), uint64(f.Modified))
	sum := sha256.Sum256(buf)
	return identity(sum[:len(identity{})])
}

// stampStarted is the stamp of a file that has triggered a run and still exists. A negative stamp
// is the negated time at which such a file disappeared. Version 0.1.0 also writes positive stamps,
// for files that have not triggered a run yet.
const stampStarted = 0

// record holds a file's data other than its identity.
type record struct {
	// version is a hash of the ctime or ETag at which latest was read.
	version uint32
	// signature is a hash of the size and modification time, which do not change when a file is
	// moved.
	signature uint32
	remark    remark
	// processed is the digest of the content for which a run was started.
	processed, latest digest
	// since is the log time from which the file has been unchanged, while it waits for its run.
	since int64
}

func versionHash(f File) uint32 {
	return uint32(xxhash.Sum64String(f.ETag)) ^ hashNumbers(f.ChangeTime, 0)
}
func signatureHash(f File) uint32 { return hashNumbers(f.Size, f.Modified) }

func hashNumbers(a, b int64) uint32 {
	var buf [16]byte
	binary.BigEndian.PutUint64(buf[:], uint64(a))
	binary.BigEndian.PutUint64(buf[8:], uint64(b))
	return uint32(xxhash.Sum64(buf[:]))
}

// State is the state of a file trigger.
//
// The parts of its two tables are base64 JSON strings. Each part is a sorted list of identities,
// each followed by its stamp or record.
type State struct {
	// UpgradedAt is the log time of the upgrade from version 0.1.0. 0 means just before this poll.
	UpgradedAt int64

	stamps      map[identity]int64
	records     map[identity]record
	scope       scope
	loadedParts map[string][]byte
}

// IsPart reports whether the named part of a trigger's state belongs to this package.
func IsPart(name string) bool {
	return strings.HasPrefix(name, stampsPrefix) || strings.HasPrefix(name, recordsPrefix) || name == scopePart
}

// Load decodes a trigger's state from its parts, given by name.
func Load(parts map[string][]byte) (*State, error) {
	sizeHint := len(parts) / 2 * filesPerPart // an estimate
	m := &State{stamps: make(map[identity]int64, sizeHint), records: make(map[identity]record, sizeHint), loadedParts: parts}
	for name, data := range parts {
		var err error
		switch {
		case name == scopePart:
			err = json.Unmarshal(data, &m.scope)
		case strings.HasPrefix(name, recordsPrefix):
			err = decodeTable(data, m.records, decodeRecord)
		default:
			err = decodeTable(data, m.stamps, binary.Varint)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read part %q of the trigger's state: %w", name, err)
		}
	}
	return m, nil
}

// isProcessed reports whether a file with this identity has triggered a run, or was deliberately
// skipped.
func (m *State) isProcessed(id identity) bool {
	stamp, ok := m.stamps[id]
	return ok && stamp <= stampStarted
}

// sweep records which files have disappeared, and evicts the entries of files that have been
// missing for a long time.
func (m *State) sweep(present map[identity]bool, anyFiles bool, now int64) {
	var missing []identity
	for id, stamp := range m.stamps {
		switch {
		case stamp > stampStarted:
			delete(m.stamps, id)
		case present[id]:
			m.stamps[id] = stampStarted
		case stamp < stampStarted && now+stamp > missingFileRetention && anyFiles: // an empty directory may be an unmounted share
			delete(m.stamps, id)
		case stamp == stampStarted:
			m.stamps[id] = -now
			fallthrough
		default:
			missing = append(missing, id)
		}
	}
	if len(missing) > maxMissingFiles {
		slices.SortFunc(missing, func(a, b identity) int { return int(m.stamps[a] - m.stamps[b]) })
		for _, id := range missing[maxMissingFiles:] {
			delete(m.stamps, id)
		}
	}
	for id := range m.records {
		if !present[id] && !m.isProcessed(id) {
			delete(m.records, id)
		}
	}
}

// Changes returns the parts that differ from the loaded ones, and the names of the parts that are
// no longer needed.
func (m *State) Changes() (changed map[string][]byte, dropped []string) {
	changed = map[string][]byte{}
	encodeTable(changed, stampsPrefix, m.stamps, binary.AppendVarint)
	encodeTable(changed, recordsPrefix, m.records, appendRecord)
	changed[scopePart], _ = json.Marshal(m.scope) // marshaling strings and a number cannot fail
	for name, old := range m.loadedParts {
		if data, needed := changed[name]; !needed {
			dropped = append(dropped, name)
		} else if bytes.Equal(data, old) {
			delete(changed, name)
		}
	}
	slices.Sort(dropped)
	return changed, dropped
}

func encodeTable[V any](parts map[string][]byte, prefix string, table map[identity]V, appendValue func([]byte, V) []byte) {
	count := 1
	for count < maxParts && count*filesPerPart < len(table) {
		count *= 2
	}
	groups := make([][]identity, count)
	for id := range table {
		groups[int(id[0])%count] = append(groups[int(id[0])%count], id)
	}
	for i, ids := range groups {
		slices.SortFunc(ids, func(a, b identity) int { return bytes.Compare(a[:], b[:]) })
		raw := []byte{}
		for _, id := range ids {
			raw = appendValue(append(raw, id[:]...), table[id])
		}
		parts[fmt.Sprint(prefix, i)], _ = json.Marshal(raw) // marshaling bytes cannot fail
	}
}

// decodeTable decodes a part into table. decode returns a value and its length, which is not
// positive on failure.
func decodeTable[V any](data []byte, table map[identity]V, decode func([]byte) (V, int)) error {
	var raw []byte
	if err := json.Unmarshal(data, &raw); err != nil {
		return err
	}
	for size := len(identity{}); len(raw) > 0; {
		value, n := decode(raw[min(size, len(raw)):])
		if n <= 0 {
			return errors.New("it is truncated")
		}
		table[identity(raw[:size])], raw = value, raw[size+n:]
	}
	return nil
}

// appendRecord writes version, signature, remark, processed and since. latest follows if since is
// set; otherwise it equals processed.
func appendRecord(raw []byte, r record) []byte {
	raw = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(raw, r.version), r.signature)
	raw = binary.AppendVarint(append(append(raw, byte(r.remark)), r.processed[:]...), r.since)
	if r.since != 0 {
		raw = append(raw, r.latest[:]...)
	}
	return raw
}

func decodeRecord(raw []byte) (r record, n int) {
	const fixed = 9 + len(digest{})
	if r.since, n = binary.Varint(raw[min(fixed, len(raw)):]); n <= 0 {
		return r, 0
	}
	r.version, r.signature, r.remark = binary.BigEndian.Uint32(raw), binary.BigEndian.Uint32(raw[4:]), remark(raw[8])
	r.processed, n = digest(raw[9:]), fixed+n
	if r.latest = r.processed; r.since == 0 {
		return r, n
	}
	if len(raw) < n+len(digest{}) {
		return r, 0
	}
	r.latest = digest(raw[n:])
	return r, n + len(digest{})
}
