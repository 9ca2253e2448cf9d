package state

// keptDigests is the number of recent indexes for which a store keeps its digest.
const keptDigests = 4096

// digests holds the digests of recent indexes, so that replicas at different indexes can be
// compared.
type digests struct {
	from, to uint64 // the first and the last known index
	ring     [keptDigests]uint64
}

// add records the digest of the next index.
func (d *digests) add(index, digest uint64) {
	d.to = index
	d.from = max(d.from, index-min(index, keptDigests-1))
	d.ring[index%keptDigests] = digest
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
	return s.digests.ring[index%keptDigests], true
}
