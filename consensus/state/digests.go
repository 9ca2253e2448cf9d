package state

// digestHistorySize is the number of recent indexes for which a store keeps its digest.
const digestHistorySize = 4096

// digests holds the digests of recent indexes, so that replicas at different indexes can be
// compared.
type digests struct {
	from, to uint64 // the first and the last known index
	ring     [digestHistorySize]uint64
}

// add records the digest of the next index.
func (d *digests) add(index, digest uint64) {
	d.to = index
	d.from = max(d.from, index-min(index, digestHistorySize-1))
	d.ring[index%digestHistorySize] = digest
}

// startAt discards the digests before index.
func (d *digests) startAt(index, digest uint64) {
	d.from = index
	d.add(index, digest)
}

// DigestAt returns the digest of the state at an index, if the store still has it.
func (s *Store) DigestAt(index uint64) (digest uint64, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if index < s.digests.from || index > s.digests.to {
		return 0, false
	}
	return s.digests.ring[index%digestHistorySize], true
}
