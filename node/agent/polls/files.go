package polls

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
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/node/wire"
)

const (
	// listTimeout bounds the time to list a trigger's directories.
	listTimeout = 2 * time.Minute
)

// filePollState holds the state shared by file polls. The zero value is ready to use.
type filePollState struct {
	// hung holds the triggers with an abandoned poll that is still blocked on a directory. No new
	// poll starts for them, because each would block a thread.
	hung    sync.Map
	probing sync.Map // likewise, for probes
	buckets sync.Map // by name and secrets
}

// pollFiles polls for new files.
func (tp *triggerPoll) pollFiles(secrets map[string]string) error {
	name := tp.request.Module + "/" + tp.request.Target
	if _, hung := tp.poller.filePolls.hung.Load(name); hung {
		return errors.New("the previous poll is still waiting for the folder to respond")
	}
	f := &filesPoll{triggerPoll: tp, source: &tp.request.Source, secrets: secrets, listed: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- f.runRecovered() }()
	timer := time.NewTimer(listTimeout)
	defer timer.Stop()
	for listed, timeout := f.listed, timer.C; ; {
		select {
		case err := <-done:
			return err
		case <-listed:
			listed, timeout = nil, nil
			continue
		case <-timeout:
		case <-tp.ctx.Done():
		}
		tp.poller.filePolls.hung.Store(name, true)
		go func() { <-done; tp.poller.filePolls.hung.Delete(name) }()
		return fmt.Errorf("%s is not responding or is too slow", strings.Join(f.source.What, " or "))
	}
}

// filesPoll is the part of a poll that accesses files, and may hang if their server does.
type filesPoll struct {
	*triggerPoll
	source  *state.Source
	secrets map[string]string
	listed  chan struct{}
}

func (f *filesPoll) runRecovered() (err error) {
	if panicErr := panics.Call(f.poller.Log, "a file poll", func() { err = f.run() }); panicErr != nil {
		return errors.New(panics.BugMessage + panicErr.Error())
	}
	return err
}

func (f *filesPoll) run() error {
	listing, err := f.list()
	if close(f.listed); err != nil {
		return err
	}
	fileState, err := f.loadState()
	if err != nil {
		return err
	}
	fileState.UpgradedAt = f.request.UpgradedAt
	poll := fileState.Compare(listing, f.request.Now, f.poller.Store.User.Open)
	result := wire.PollResult{ID: f.request.ID, WaitingFor: poll.WaitReason(), Notes: poll.Notes(), NextPollMS: poll.NextPollDelay.Milliseconds()}
	remaining, failure := f.splitIntoRuns(poll.Ready), poll.Err
	if result.Held = f.request.Hold && len(remaining) > 0; result.Held {
		remaining, result.NextPollMS = nil, 1
	}
	var runs [][]fileArgument
	for len(remaining) > 0 && len(runs) == 0 && f.ctx.Err() == nil { // files that cannot be copied do not block others
		n := f.runsThisPoll(remaining)
		runs, err = f.buildArguments(remaining[:n])
		remaining, failure = remaining[n:], cmp.Or(failure, err)
	}
	if len(remaining) > 0 {
		result.NextPollMS = 1
	}
	if failure != nil { // the other files still get their runs
		result.Error = failure.Error()
	}
	f.mu.Lock()
	f.pollResult, f.files = result, len(listing.Files)
	f.mu.Unlock()
	for _, files := range runs {
		if err := f.start(files); err != nil {
			return err
		}
		for _, a := range files {
			poll.MarkStarted(a.File)
		}
	}
	poll.Finish()
	return f.saveState(fileState)
}

func (f *filesPoll) list() (*filescan.Listing, error) {
	listing, err := filescan.NewListing(f.source)
	if err != nil {
		return nil, err
	}
	for _, pattern := range f.source.What {
		p, err := filescan.Parse(pattern)
		if err == nil && s3.IsURL(pattern) {
			var bucket *s3.Bucket
			if bucket, _, err = f.bucket(p.Folder); err == nil {
				err = listing.AddBucket(f.ctx, p, bucket)
			}
		} else if err == nil {
			err = f.poller.Store.User.Do(func() error { return listing.AddFolder(f.ctx, p) })
		}
		if err != nil {
			return nil, err
		}
	}
	return listing, nil
}

// bucket returns the bucket and the key of s3://BUCKET/KEY. Polls with the same secrets share it.
func (f *filesPoll) bucket(location string) (*s3.Bucket, string, error) {
	name, key, err := s3.Split(location)
	if err != nil {
		return nil, "", err
	}
	id := fmt.Sprintf("%q %q", name, f.secrets)
	if cached, ok := f.poller.filePolls.buckets.Load(id); ok {
		return cached.(*s3.Bucket), key, nil
	}
	open := s3.OpenWith
	if f.poller.Secondary {
		open = s3.OpenIsolated
	}
	bucket, err := open(name, "", f.secrets)
	if err == nil {
		f.poller.filePolls.buckets.Store(id, bucket)
	}
	return bucket, key, err
}

func (f *filesPoll) loadState() (*filescan.State, error) {
	parts := map[string][]byte{}
	for _, m := range f.request.State {
		if !filescan.IsPart(m.Name) {
			continue
		}
		if parts[m.Name] = m.Value.Data; m.Value.BlobKey == "" {
			continue
		}
		file, err := f.poller.Store.Blobs.Path(f.ctx, m.Value.BlobKey)
		if err == nil {
			parts[m.Name], err = os.ReadFile(file)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the trigger state: %w", err)
		}
	}
	return filescan.Load(parts)
}

func (f *filesPoll) saveState(fileState *filescan.State) error {
	if f.request.DryRun {
		return nil
	}
	changed, dropped := fileState.Changes()
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		value, err := values.Store{Blobs: f.poller.Store.Blobs}.StoreJSON(f.ctx, changed[name])
		if err != nil {
			return fmt.Errorf("cannot store the trigger state: %w", err)
		}
		f.newState = append(f.newState, state.TriggerStatePart{Name: name, Value: value})
	}
	f.dropped = dropped
	return nil
}
