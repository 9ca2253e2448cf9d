package journal

import "slices"

// maxSpans limits the spans of one origin in a cursor. If there are more, the lowest gap is treated
// as seen. Its entries, which are in a journal that was unavailable the whole time, are not
// returned to this reader.
const maxSpans = 64

// seqSet holds the sequence numbers of one origin that were returned or filtered out, as sorted,
// disjoint, non-adjacent spans [first, last].
type seqSet [][2]uint64

func (n seqSet) has(seq uint64) bool {
	i, found := slices.BinarySearchFunc(n, seq, func(s [2]uint64, seq uint64) int {
		switch {
		case s[1] < seq:
			return -1
		case s[0] > seq:
			return 1
		}
		return 0
	})
	return found && i < len(n)
}

// add returns the union of n and [from, to].
func (n seqSet) add(from, to uint64) seqSet {
	out := make(seqSet, 0, len(n)+1)
	i := 0
	for ; i < len(n) && n[i][1]+1 < from; i++ {
		out = append(out, n[i])
	}
	for ; i < len(n) && n[i][0] <= to+1; i++ {
		from, to = min(from, n[i][0]), max(to, n[i][1])
	}
	out = append(append(out, [2]uint64{from, to}), n[i:]...)
	if len(out) > maxSpans {
		out[1][0] = out[0][0]
		out = out[1:]
	}
	return out
}

// valid reports whether the spans are in order. The spans of a forged cursor may not be.
func (n seqSet) valid() bool {
	for i, s := range n {
		if s[0] > s[1] || i > 0 && n[i-1][1] >= s[0] {
			return false
		}
	}
	return len(n) <= maxSpans
}
