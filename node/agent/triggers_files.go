package agent

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/wire"
)

const (
	// listPatience is how long the folders of a trigger may take to be listed.
	listPatience = 2 * time.Minute
)

// watched is what the looks at files share. The zero value is ready.
type watched struct {
	// hung has the triggers of which a look was given up and still waits for a folder. No further one begins, because each would block a thread.
	hung    sync.Map
	probing sync.Map // the same for probes
	buckets sync.Map // by name and secrets
}

// forFiles looks for new files.
func (l *look) forFiles(secrets map[string]string) error {
	name := l.ask.Module + "/" + l.ask.Target
	if _, hung := l.a.watched.hung.Load(name); hung {
		return errors.New("its folder has not answered the look before this one yet")
	}
	f := &filesLook{look: l, source: &l.ask.Source, secrets: secrets, listed: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- f.contained() }()
	patience := time.NewTimer(listPatience)
	defer patience.Stop()
	for listed, late := f.listed, patience.C; ; {
		select {
		case err := <-done:
			return err
		case <-listed:
			listed, late = nil, nil
			continue
		case <-late:
		case <-l.ctx.Done():
		}
		l.a.watched.hung.Store(name, true)
		go func() { <-done; l.a.watched.hung.Delete(name) }()
		return fmt.Errorf("%s does not answer, or is too slow", strings.Join(f.source.What, " or "))
	}
}

// filesLook is the part of a look that touches files, and may hang with their server.
type filesLook struct {
	*look
	source  *state.Source
	secrets map[string]string
	listed  chan struct{}
}

func (f *filesLook) contained() (err error) {
	if bug := panics.Call(f.a.Log, "a look at files", func() { err = f.run() }); bug != nil {
		return errors.New(bugMessage + bug.Error())
	}
	return err
}

func (f *filesLook) run() error {
	listing, err := f.list()
	if close(f.listed); err != nil {
		return err
	}
	memory, err := f.recall()
	if err != nil {
		return err
	}
	memory.UpgradedAt = f.ask.UpgradedAt
	poll := memory.Compare(listing, f.ask.Now, f.a.Values.User.Open)
	said := wire.Looked{ID: f.ask.ID, Waits: poll.Waits(), Notes: poll.Notes(), AgainMS: poll.Again.Milliseconds()}
	left, failure := f.runsOf(poll.Ready), poll.Err
	if said.Held = f.ask.Hold && len(left) > 0; said.Held {
		left, said.AgainMS = nil, 1
	}
	var runs [][]fileArgument
	for len(left) > 0 && len(runs) == 0 && f.ctx.Err() == nil { // files that cannot be copied hold up no others
		n := f.share(left)
		runs, err = f.arguments(left[:n])
		left, failure = left[n:], cmp.Or(failure, err)
	}
	if len(left) > 0 {
		said.AgainMS = 1
	}
	if failure != nil { // the other files get their runs
		said.Error = failure.Error()
	}
	f.mu.Lock()
	f.said = said
	f.mu.Unlock()
	for _, files := range runs {
		if err := f.start(files); err != nil {
			return err
		}
		for _, a := range files {
			poll.Started(a.File)
		}
	}
	poll.Finish()
	return f.remember(memory)
}

func (f *filesLook) list() (*filescan.Listing, error) {
	listing, err := filescan.NewListing(f.source)
	if err != nil {
		return nil, err
	}
	for _, text := range f.source.What {
		p, err := filescan.Parse(text)
		if err == nil && s3.Is(text) {
			var bucket *s3.Bucket
			if bucket, _, err = f.bucket(p.Folder); err == nil {
				err = listing.AddBucket(f.ctx, p, bucket)
			}
		} else if err == nil {
			err = f.a.Values.User.Do(func() error { return listing.AddFolder(f.ctx, p) })
		}
		if err != nil {
			return nil, err
		}
	}
	return listing, nil
}

// bucket returns the bucket and the key of s3://BUCKET/KEY. Polls with the same secrets share it.
func (f *filesLook) bucket(place string) (*s3.Bucket, string, error) {
	name, key, err := s3.Split(place)
	if err != nil {
		return nil, "", err
	}
	id := fmt.Sprintf("%q %q", name, f.secrets)
	if known, ok := f.a.watched.buckets.Load(id); ok {
		return known.(*s3.Bucket), key, nil
	}
	bucket, err := s3.OpenWith(name, "", f.secrets)
	if err == nil {
		f.a.watched.buckets.Store(id, bucket)
	}
	return bucket, key, err
}

func (f *filesLook) recall() (*filescan.Memory, error) {
	parts := map[string][]byte{}
	for _, m := range f.ask.Memory {
		if !filescan.IsPart(m.Name) {
			continue
		}
		if parts[m.Name] = m.Value.Data; m.Value.BlobKey == "" {
			continue
		}
		file, err := f.a.Values.Blobs.Path(f.ctx, m.Value.BlobKey)
		if err == nil {
			parts[m.Name], err = os.ReadFile(file)
		}
		if err != nil {
			return nil, fmt.Errorf("its memory cannot be read: %w", err)
		}
	}
	return filescan.Load(parts)
}

func (f *filesLook) remember(memory *filescan.Memory) error {
	if f.ask.Trial {
		return nil
	}
	changed, dropped := memory.Changes()
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		value, err := Values{Blobs: f.a.Values.Blobs}.Text(f.ctx, changed[name])
		if err != nil {
			return fmt.Errorf("its memory cannot be stored: %w", err)
		}
		f.memory = append(f.memory, state.Memory{Name: name, Value: value})
	}
	f.dropped = dropped
	return nil
}
