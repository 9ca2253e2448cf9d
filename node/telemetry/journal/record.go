package journal

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"
)

// A segment is a sequence of records, each holding entries of one run:
//
//	"CJR1" | payload length (4) | CRC-32C (4) | xxhash of the run ID (8) | payload
//
// Numbers are little endian; the CRC covers the length, the hash and the payload, which is {"run":
// ID, "entries": [...]} in JSON. The magic bytes let a reader resynchronize after a corrupt
// record.
const (
	headerLen  = 20
	maxPayload = 4 * maxEntryBytes
)

var (
	magic      = []byte("CJR1")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func runHash(run string) uint64 { return xxhash.Sum64String(run) }

// appendRecord appends a record with lines of one run.
func appendRecord(b []byte, run string, lines []Line) []byte {
	name, _ := json.Marshal(run) // never fails
	start := len(b)
	b = append(append(b, magic...), make([]byte, headerLen-len(magic))...)
	b = append(AppendList(fmt.Appendf(b, `{"run":%s,"entries":`, name), lines), '}')
	binary.LittleEndian.PutUint32(b[start+4:], uint32(len(b)-start-headerLen))
	binary.LittleEndian.PutUint64(b[start+12:], runHash(run))
	binary.LittleEndian.PutUint32(b[start+8:], checksum(b[start:]))
	return b
}

func checksum(rec []byte) uint32 {
	sum := crc32.Update(0, castagnoli, rec[4:8])
	return crc32.Update(sum, castagnoli, rec[12:])
}

// record is an intact record of a segment.
type record struct {
	off     int64 // in the segment
	size    int64
	run     uint64
	payload []byte
}

// recordAt parses and verifies the record at the start of b.
func recordAt(b []byte) (record, bool) {
	if len(b) < headerLen || !bytes.Equal(b[:4], magic) {
		return record{}, false
	}
	n := int(binary.LittleEndian.Uint32(b[4:]))
	if n > maxPayload || headerLen+n > len(b) {
		return record{}, false
	}
	b = b[:headerLen+n]
	if checksum(b) != binary.LittleEndian.Uint32(b[8:]) {
		return record{}, false
	}
	return record{size: int64(len(b)), run: binary.LittleEndian.Uint64(b[12:]), payload: b[headerLen:]}, true
}

// scan calls visit for each intact record of b, which begins at offset base of its segment, until
// visit returns false. It returns the end offset of the last intact record, and the number of
// corrupt regions that it skipped. Anything after the last intact record is a torn tail and is not
// counted.
func scan(b []byte, base int64, visit func(record) bool) (end int64, corrupt int) {
	pos := 0
	inCorruptRegion := false
	for pos < len(b) {
		if r, ok := recordAt(b[pos:]); ok {
			if inCorruptRegion {
				corrupt++
				inCorruptRegion = false
			}
			r.off = base + int64(pos)
			pos += int(r.size)
			end = base + int64(pos)
			if !visit(r) {
				return end, corrupt
			}
			continue
		}
		inCorruptRegion = true
		next := bytes.Index(b[pos+1:], magic)
		if next < 0 {
			break
		}
		pos += 1 + next
	}
	return end, corrupt
}

// definitionField occurs in the JSON of every metric definition, and in that of no point.
const definitionField = `"definition":`

func mayDefineMetric(payload []byte) bool { return bytes.Contains(payload, []byte(definitionField)) }

// entryHeader holds the fields that a search needs in order to skip an entry. It is much faster to
// parse than the whole entry.
type entryHeader struct {
	json      string // the whole entry
	origin    string
	seq       uint64
	level     int64
	timestamp int64  // ms
	execution string // the execution that logged it
}

// parseEntryHeaders returns the headers of a record's entries, or none if the record belongs to
// another run with the same hash.
func parseEntryHeaders(r record, run string) (headers []entryHeader) {
	b := gjson.ParseBytes(r.payload)
	if b.Get("run").String() != run {
		return nil
	}
	b.Get("entries").ForEach(func(_, entry gjson.Result) bool {
		h := entryHeader{json: entry.Raw}
		entry.ForEach(func(name, value gjson.Result) bool {
			switch name.Str {
			case "origin":
				h.origin = value.Str
			case "seq":
				h.seq = value.Uint()
			case "level":
				h.level = value.Int()
			case "timestamp":
				h.timestamp = value.Int()
			case "executionId":
				h.execution = value.Str
			}
			return true
		})
		headers = append(headers, h)
		return true
	})
	return headers
}

// entry decodes the whole entry.
func (h entryHeader) entry(run string) (e Entry, err error) {
	if err := json.Unmarshal([]byte(h.json), &e); err != nil {
		return e, fmt.Errorf("cannot read a log entry of run %s: %w", run, err)
	}
	e.RunID = run
	return e, nil
}
