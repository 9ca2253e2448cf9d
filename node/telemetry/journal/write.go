package journal

import (
	"context"
	"errors"
	"fmt"
)

// Append writes lines, and returns once they are written. After an error, some of them may be in
// the journal. Appending the same lines again is harmless, because each entry has an identity.
func (j *Journal) Append(ctx context.Context, lines ...Line) error {
	select {
	case j.writeLock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	written := make(chan error, 1)
	go func() { // a disk write may still be blocked after ctx is done
		defer func() { <-j.writeLock }()
		written <- j.writeUnlessStopped(lines)
	}()
	select {
	case err := <-written:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (j *Journal) writeUnlessStopped(lines []Line) error {
	if j.stopped {
		return ErrStopped
	}
	err := j.writeLines(lines)
	if err != nil && !j.failing {
		j.log.Error("cannot write to the journal", "error", err)
	}
	j.failing = err != nil
	return err
}

// writeLines groups lines by run, preserving the order within each, and writes one or more records
// per run. A failure for one run does not affect the others.
func (j *Journal) writeLines(lines []Line) error {
	byRun := map[string][]Line{}
	var runs []string
	for _, l := range lines {
		if byRun[l.Run] == nil {
			runs = append(runs, l.Run)
		}
		byRun[l.Run] = append(byRun[l.Run], l)
	}
	var errs []error
	for _, run := range runs {
		errs = append(errs, j.writeRun(run, byRun[run]))
	}
	return errors.Join(append(errs, j.dropOldest())...)
}

func (j *Journal) writeRun(run string, lines []Line) error {
	defer j.signal(run)
	for len(lines) > 0 {
		// Metric definitions get their own records, so that a search for them parses no points.
		n, size, isDefinition := 1, len(lines[0].JSON), mayDefineMetric(lines[0].JSON)
		for n < len(lines) && size+len(lines[n].JSON) < maxEntryBytes && mayDefineMetric(lines[n].JSON) == isDefinition {
			size += len(lines[n].JSON)
			n++
		}
		if err := j.writeRecord(run, lines[:n]); err != nil {
			return err
		}
		lines = lines[n:]
	}
	return nil
}

func (j *Journal) writeRecord(run string, lines []Line) error {
	seg, err := j.active(shardIndex(run))
	if err != nil {
		return err
	}
	rec := appendRecord(nil, run, lines)
	if n, err := j.write(seg.file, rec); err != nil {
		return errors.Join(fmt.Errorf("cannot write log segment %s: %w", seg.path, err), j.abandon(seg, int64(n)))
	}
	blobs := recordBlobKeys(rec[headerLen:])
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	indexRecord(seg.index, seg.size, rec)
	seg.blobs.add(blobs)
	seg.size += int64(len(rec))
	j.total += int64(len(rec))
	return nil
}

// abandon closes a segment after a failed write. Its torn tail remains, and the next record starts
// a new segment.
func (j *Journal) abandon(seg *segment, torn int64) error {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	if seg.size == 0 { // reuse an empty segment, to avoid leaving one file per attempt
		truncateErr := seg.file.Truncate(0)
		_, seekErr := seg.file.Seek(0, 0)
		return errors.Join(truncateErr, seekErr)
	}
	seg.size += torn
	j.total += torn
	return closeSegment(seg)
}

func (j *Journal) closeAll() error {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	var errs []error
	for _, segs := range j.shards {
		for _, seg := range segs {
			errs = append(errs, closeSegment(seg))
		}
	}
	return errors.Join(errs...)
}
