package newfiles

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	// keepGone is how long a file is remembered after it has gone, milliseconds. A share that is not mounted looks like an empty folder, and its files
	// must not be new when they come back.
	keepGone = 30 * 24 * 60 * 60 * 1000
	// maxGone is how many such files are remembered: those that went last.
	maxGone = MaxFiles
	// A memory has a part for about each perPart files, so that one new file replaces only a small blob.
	perPart, maxParts = 2000, 64
	// partPrefix begins the names of the parts.
	partPrefix = "files "
)

// identity stands for the path, size and time of a file.
type identity [12]byte

func identityOf(f File) identity {
	text := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(f.Path), uint64(f.Size)), uint64(f.Changed))
	sum := sha256.Sum256(text)
	return identity(sum[:len(identity{})])
}

// started is the stamp of a file that has its run and is still there. A positive stamp says since when a file without a run has not changed, and a negative
// one since when a file with a run is gone.
const started = 0

// Memory is what the looks of a trigger know of its files.
//
// Its parts are JSON texts in base64. Each is a sorted list of identities, each of which is followed by its stamp as a varint.
type Memory struct {
	stamps map[identity]int64
	before map[string][]byte
	first  bool // no look has come before
}

// IsPart tells whether a part of the memory of a trigger is about files.
func IsPart(name string) bool { return strings.HasPrefix(name, partPrefix) }

// Recall reads the parts of a memory, by name.
func Recall(parts map[string][]byte) (*Memory, error) {
	m := &Memory{stamps: map[identity]int64{}, before: parts, first: len(parts) == 0}
	for name, text := range parts {
		var raw []byte
		err := json.Unmarshal(text, &raw)
		for size := len(identity{}); err == nil && len(raw) > 0; {
			stamp, n := binary.Varint(raw[min(size, len(raw)):])
			if n <= 0 {
				err = errors.New("it is cut off")
				break
			}
			m.stamps[identity(raw[:size])], raw = stamp, raw[size+n:]
		}
		if err != nil {
			return nil, fmt.Errorf("the part %q of its memory cannot be read: %w", name, err)
		}
	}
	return m, nil
}

// Started notes that a file gets its run.
func (m *Memory) Started(f File) { m.stamps[identityOf(f)] = started }

// sweep notes which files are gone, and forgets those that have been for long.
func (m *Memory) sweep(present map[identity]bool, now int64) {
	var gone []identity
	for id, stamp := range m.stamps {
		switch {
		case present[id]:
		case stamp > started, stamp < started && now+stamp > keepGone && len(present) > 0: // an empty folder may be a share that is away
			delete(m.stamps, id)
		case stamp == started:
			m.stamps[id] = -now
			fallthrough
		default:
			gone = append(gone, id)
		}
	}
	if len(gone) > maxGone {
		slices.SortFunc(gone, func(a, b identity) int { return int(m.stamps[a] - m.stamps[b]) })
		for _, id := range gone[maxGone:] {
			delete(m.stamps, id)
		}
	}
}

// Changes gives the parts that differ from those that were recalled, and the names of those that are no longer needed.
func (m *Memory) Changes() (changed map[string][]byte, dropped []string) {
	count := 1
	for count < maxParts && count*perPart < len(m.stamps) {
		count *= 2
	}
	parts := make([][]identity, count)
	for id := range m.stamps {
		parts[int(id[0])%count] = append(parts[int(id[0])%count], id)
	}
	changed, needed := map[string][]byte{}, map[string]bool{}
	for i, ids := range parts {
		slices.SortFunc(ids, func(a, b identity) int { return bytes.Compare(a[:], b[:]) })
		raw := []byte{}
		for _, id := range ids {
			raw = binary.AppendVarint(append(raw, id[:]...), m.stamps[id])
		}
		text, _ := json.Marshal(raw) // bytes always can
		name := fmt.Sprint(partPrefix, i)
		if needed[name] = true; !bytes.Equal(text, m.before[name]) {
			changed[name] = text
		}
	}
	for name := range m.before {
		if !needed[name] {
			dropped = append(dropped, name)
		}
	}
	return changed, dropped
}
