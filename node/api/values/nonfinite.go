package values

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
)

// nonFiniteNames maps the blob keys of pickled non-finite floats to their names. JSON lacks these
// floats, so Python stores each as a fragment.
var nonFiniteNames = map[string]string{
	pickledFloatKey(0x7ff8 << 48): "NaN",
	pickledFloatKey(0xfff8 << 48): "NaN", // the result of an invalid operation on x86
	pickledFloatKey(0x7ff0 << 48): "Infinity",
	pickledFloatKey(0xfff0 << 48): "-Infinity",
}

// NonFiniteName returns "NaN", "Infinity" or "-Infinity" if a fragment's blob holds that float, and
// otherwise "".
func NonFiniteName(blobKey string) string {
	return nonFiniteNames[blobKey]
}

// pickledFloatKey returns the blob key of a float in pickle protocol 4.
func pickledFloatKey(bits uint64) string {
	const header = "\x80\x04\x95\x0a\x00\x00\x00\x00\x00\x00\x00G" // protocol, frame, opcode
	pickle := binary.BigEndian.AppendUint64([]byte(header), bits)
	sum := sha256.Sum256(append(pickle, '.'))
	return hex.EncodeToString(sum[:])
}
