// Package audit records client requests to a node as JSON lines in size-limited files.
package audit

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

// Entry is one client request. It contains neither the request body nor any secret.
type Entry struct {
	Time  int64  `json:"time"`            // when the response was sent, in Unix milliseconds
	Node  string `json:"node,omitempty"`  // the node that the client called; not stored in that node's file
	Who   string `json:"who"`             // name of the token, or for example "anonymous"
	Token string `json:"token,omitempty"` // ID of the token
	Role  string `json:"role,omitempty"`
	From  string `json:"from"` // address of the client
	// Request is the method and route. Outcome is Allowed, Unknown or the error code.
	Request string `json:"request"`
	Outcome string `json:"outcome"`
	// About identifies the subjects of the request by their API names: runId, workspaceId, module,
	// requestId.
	About map[string]string `json:"about,omitempty"`
}

// Allowed is the Outcome of requests that were not refused.
const Allowed = "allowed"

// syncDelay is how long a refusal, or an entry that has an Intent, may remain unsynced. Anyone can
// cause refusals, so they must not cost an fsync each.
const syncDelay = time.Second

// submissionRoutes are the requests that applications make for every job.
var submissionRoutes = map[string]bool{
	"POST /api/submit_workflow": true, "POST /api/submit_code": true, "POST /api/send_event": true, "POST /hooks/{webhook}": true,
	"POST /api/submit_workflows": true,
}

// runRoutes are the requests that a bulk command makes for each run.
var runRoutes = map[string]bool{
	"POST /api/cancel_execution": true, "POST /api/rerun_step": true, "POST /api/move_run": true,
	"POST /api/check_run": true, "POST /api/revoke_tasks": true, "POST /api/purge_celery_queue": true,
}

func isAboutRun(route string) bool { return submissionRoutes[route] || runRoutes[route] }

// outcomeOverloaded is the Outcome of a submission to a full mesh.
const outcomeOverloaded = "overloaded"

// Log is the audit log of one node. Requests that come in floods have files of their own, so that
// they cannot displace the record of other changes, or of denied access.
type Log struct {
	mu                         sync.Mutex // guards the files
	allowed, submissions, runs series
	refused, overloaded        series
	intents                    intents
	closed                     bool
	fileSize                   int64
	// syncTimer is the pending call of syncDelayed, or nil.
	syncTimer *time.Timer
	syncErr   error // from the last delayed sync; cleared once Append returns it
}

// series is a set of rotated files: NAME.jsonl is the current one, NAME.1.jsonl the previous one,
// and so on.
type series struct {
	base      string // path of the files, without the extension
	extension string // if it is not .jsonl
	keep      int    // maximum number of files
	file      *os.File
	size      int64
	// partial reports that the file ends in the middle of a line.
	partial bool
	written int64 // number of writes since Open

	fsync  func(*os.File) error
	syncMu sync.Mutex // guards synced; acquired before Log.mu
	synced int64      // number of writes known to be on disk
}

// Open opens the audit log in dir, creating the directory if necessary.
func Open(dir string) (*Log, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the audit log directory: %w", err)
	}
	if err := atomicfile.SyncDir(filepath.Dir(dir)); err != nil {
		return nil, fmt.Errorf("create the audit log directory: %w", err)
	}
	l := &Log{
		fileSize:    8 << 20,
		allowed:     series{base: filepath.Join(dir, "changes"), keep: 8, fsync: (*os.File).Sync},
		refused:     series{base: filepath.Join(dir, "refused"), keep: 2, fsync: (*os.File).Sync},
		submissions: series{base: filepath.Join(dir, "submissions"), keep: 8, fsync: (*os.File).Sync},
		runs:        series{base: filepath.Join(dir, "runs"), keep: 8, fsync: (*os.File).Sync},
		overloaded:  series{base: filepath.Join(dir, "overloaded"), keep: 2, fsync: (*os.File).Sync},
		intents: intents{unfinished: map[int64]bool{},
			series: series{base: filepath.Join(dir, "intents"), extension: ".wal", keep: 2, fsync: (*os.File).Sync}},
	}
	if err := l.loadIntents(); err != nil {
		return nil, fmt.Errorf("open the audit log: %w", err)
	}
	return l, nil
}

func (l *Log) seriesFor(e Entry) *series {
	switch {
	case e.Outcome == outcomeOverloaded:
		return &l.overloaded
	case e.Outcome != Allowed && e.Outcome != Unknown:
		return &l.refused
	case submissionRoutes[e.Request]:
		return &l.submissions
	case runRoutes[e.Request]:
		return &l.runs
	}
	return &l.allowed
}

// Append writes entries. An allowed request is on disk when Append returns. A refusal is synced
// within syncDelay, and a later call returns the error if that fails.
func (l *Log) Append(entries ...Entry) error {
	lines := map[*series][]byte{}
	for _, e := range entries {
		dest := l.seriesFor(e)
		lines[dest] = appendLine(lines[dest], e)
	}
	var errs error
	for dest, data := range lines {
		count, err := l.write(dest, data)
		if err == nil && dest != &l.refused && dest != &l.overloaded {
			err = l.sync(dest, count)
		}
		errs = errors.Join(errs, err)
	}
	if errs != nil {
		return fmt.Errorf("write to the audit log: %w", errs)
	}
	return nil
}

func appendLine(lines []byte, value any) []byte {
	line, _ := json.Marshal(value) // it has only strings and integers
	return append(append(lines, line...), '\n')
}

// write appends lines to s, and returns the number of writes to s so far.
func (l *Log) write(s *series, line []byte) (count int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0, fs.ErrClosed
	}
	err = s.write(line, l.fileSize)
	if s == &l.refused || s == &l.overloaded {
		err = errors.Join(err, l.syncLater())
	}
	return s.written, err
}

// syncLater schedules syncDelayed, and returns the error of its last call. The caller must hold mu.
func (l *Log) syncLater() (err error) {
	if l.syncTimer == nil && !l.closed {
		l.syncTimer = time.AfterFunc(syncDelay, l.syncDelayed)
	}
	err, l.syncErr = l.syncErr, nil
	return err
}

func (l *Log) syncDelayed() {
	l.mu.Lock()
	refused, overloaded, submissions, finished := l.refused.written, l.overloaded.written, l.submissions.written, l.intents.finished()
	l.syncTimer = nil
	l.mu.Unlock()
	err := errors.Join(l.sync(&l.refused, refused), l.sync(&l.overloaded, overloaded), l.sync(&l.submissions, submissions))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && !l.closed {
		err = l.intents.settle(finished, l.fileSize)
	}
	l.syncErr = cmp.Or(err, l.syncErr)
}

// sync returns once the first count writes to s are on disk. Concurrent callers share an fsync,
// which does not block writes.
func (l *Log) sync(s *series, count int64) error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	if s.synced >= count {
		return nil
	}
	l.mu.Lock()
	file, written := s.file, s.written
	l.mu.Unlock()
	if file != nil {
		if err := s.fsync(file); err != nil && !errors.Is(err, fs.ErrClosed) { // a closed file has already been synced
			return err
		}
	}
	s.synced = written
	return nil
}

// Close syncs and closes the files. It does nothing on a nil Log.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	if l.syncTimer != nil {
		l.syncTimer.Stop()
	}
	err := errors.Join(l.allowed.close(), l.submissions.close(), l.runs.close(), l.refused.close(), l.overloaded.close())
	if err == nil {
		err = l.intents.settle(l.intents.finished(), l.fileSize)
	}
	return errors.Join(err, l.intents.close())
}

func (s *series) name(i int) string {
	extension := cmp.Or(s.extension, ".jsonl")
	if i == 0 {
		return s.base + extension
	}
	return fmt.Sprintf("%s.%d%s", s.base, i, extension)
}

func (s *series) write(line []byte, limit int64) error {
	if s.file != nil && s.size+int64(len(line)) > limit {
		if err := s.rotate(); err != nil {
			return err
		}
	}
	if s.file == nil {
		if err := s.open(); err != nil {
			return err
		}
	}
	if s.partial {
		line = append([]byte{'\n'}, line...)
	}
	n, err := s.file.Write(line)
	s.size += int64(n)
	s.written++
	if n > 0 {
		s.partial = line[n-1] != '\n'
	}
	return err
}

// open opens the newest file for appending. If a power failure left a partial last line, the next
// entry starts on a new line.
func (s *series) open() error {
	f, err := os.OpenFile(s.name(0), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	last := []byte{'\n'}
	if err == nil && info.Size() > 0 {
		_, err = f.ReadAt(last, info.Size()-1)
	}
	if err == nil { // persists the new file, and the renames of a rotation
		err = atomicfile.SyncDir(filepath.Dir(s.base))
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.file, s.size, s.partial = f, info.Size(), last[0] != '\n'
	return nil
}

// rotate makes room for a new file, and drops the oldest one if there are too many.
func (s *series) rotate() error {
	err := s.close()
	for i := s.keep - 1; i > 0 && err == nil; i-- {
		if err = os.Rename(s.name(i-1), s.name(i)); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	return err
}

func (s *series) close() error {
	if s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return errors.Join(s.fsync(f), f.Close())
}

// Query selects entries.
type Query struct {
	Since int64  `json:"since"` // Unix milliseconds
	Who   string `json:"who"`   // name or id of a token; empty = all
	Limit int    `json:"limit"` // maximum number of entries; the newest are kept
	// NoRuns omits submissionRoutes and runRoutes.
	NoRuns bool `json:"noRuns,omitempty"`
}

// Read returns the matching entries, oldest first. It reads only the files that it needs, and does
// not block concurrent writes.
func (l *Log) Read(q Query) ([]Entry, error) {
	files, err := l.open(q)
	defer closeAll(files)
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", err)
	}
	all := l.readInterrupted(q)
	for _, series := range files {
		var found []Entry
		for _, f := range series { // newest first
			if found = append(found, readFile(f, q)...); len(found) >= q.Limit {
				break
			}
		}
		all = append(all, found...)
	}
	return Newest(all, q.Limit), nil
}

// Count returns the number of matching entries, regardless of q.Limit.
func (l *Log) Count(q Query) (count int, err error) {
	files, err := l.open(q)
	defer closeAll(files)
	if err != nil {
		return 0, fmt.Errorf("read the audit log: %w", err)
	}
	for _, f := range slices.Concat(files...) {
		lines := bufio.NewReader(f)
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			if q.matches(line) && gjson.Valid(line) {
				count++
			}
		}
	}
	return count + len(l.readInterrupted(q)), nil
}

func closeAll(files [][]*os.File) {
	for _, f := range slices.Concat(files...) {
		f.Close()
	}
}

// open opens the files of each series for reading, before rotation can rename them.
func (l *Log) open(q Query) (files [][]*os.File, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range []*series{&l.allowed, &l.submissions, &l.runs, &l.refused, &l.overloaded} {
		if q.NoRuns && (s == &l.submissions || s == &l.runs) {
			continue
		}
		var all []*os.File
		for i := range s.keep {
			f, openErr := os.Open(s.name(i))
			if openErr == nil {
				all = append(all, f)
			} else if !errors.Is(openErr, fs.ErrNotExist) {
				err = errors.Join(err, openErr)
			}
		}
		files = append(files, all)
	}
	return files, err
}

// Newest sorts entries by time and drops the oldest, if there are more than the limit.
func Newest(entries []Entry, limit int) []Entry {
	slices.SortStableFunc(entries, func(a, b Entry) int { return int(min(max(a.Time-b.Time, -1), 1)) })
	return entries[max(0, len(entries)-limit):]
}

// readFile returns the entries of a file that match q, possibly only the newest. It skips damaged
// lines.
func readFile(f *os.File, q Query) (found []Entry) {
	lines := bufio.NewReader(f)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return found // end of file
		}
		if !q.matches(line) {
			continue
		}
		var e Entry
		if json.Unmarshal([]byte(line), &e) != nil {
			continue
		}
		if found = append(found, e); len(found) > 2*q.Limit+1000 { // bounds the memory
			found = slices.Clone(found[len(found)-q.Limit:])
		}
	}
}

// matches reports whether an encoded entry matches q. It is much faster than decoding the entry.
func (q Query) matches(line string) bool {
	if gjson.Get(line, "time").Int() < q.Since || q.NoRuns && isAboutRun(gjson.Get(line, "request").String()) {
		return false
	}
	return q.Who == "" || strings.EqualFold(q.Who, gjson.Get(line, "who").String()) || q.Who == gjson.Get(line, "token").String()
}
