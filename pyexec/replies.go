package pyexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"golang.org/x/sys/unix"
)

// replies writes to one executor. Replies are sent in request order, except those that may take a
// long time. For example, the reply to a select must not block the reply to another thread's
// submit, because the select may be waiting for that submit. mu guards the fields below it. The
// writer goroutine runs only while there is something to write.
type replies struct {
	f   *os.File
	raw syscall.RawConn
	// gauge is the end of the pipe that reports how much is unread. It may be f.
	gauge *os.File
	// sink and jobSink receive the lines instead of f if the executor is a guest.
	sink, jobSink func(line []byte)

	mu               sync.Mutex
	order            []*slot // ordered requests whose reply is not yet written
	queue            [][]byte
	writing          bool
	closeWhenDrained bool // close once the queue is written
	queued           int  // total bytes queued
	sent             int  // bytes sent, excluding those being written
	jobOffset        int  // bytes queued before the latest job
	closed           bool
}

// slot is a placeholder for one reply.
type slot struct {
	r       *replies
	id      int64
	code    string
	ordered bool
	line    []byte
	once    sync.Once
}

func newReplies(f, gauge *os.File) (*replies, error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("cannot use an executor pipe: %w", err)
	}
	return &replies{f: f, raw: raw, gauge: gauge}, nil
}

// ordered reserves a slot in the reply order.
func (r *replies) ordered(id int64, code string) *slot {
	s := &slot{r: r, id: id, code: code, ordered: true}
	r.mu.Lock()
	r.order = append(r.order, s)
	r.mu.Unlock()
	return s
}

// unordered returns a slot whose reply is sent out of order.
func (r *replies) unordered(id int64, code string) *slot { return &slot{r: r, id: id, code: code} }

type replyWire struct {
	ID     int64      `json:"id"`
	Result any        `json:"result"`
	Error  *errorCode `json:"error,omitempty"`
}

type errorCode struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// reply sends the reply. Later calls do nothing.
func (s *slot) reply(result any, err error) {
	s.once.Do(func() {
		w := replyWire{ID: s.id, Result: result}
		if err != nil {
			w.Result, w.Error = nil, &errorCode{Code: s.code, Message: err.Error()}
			var re *protocol.RequestError
			if errors.As(err, &re) {
				w.Error.Code, w.Error.Message = re.Code, re.Message
			}
		}
		line, err := json.Marshal(w)
		if err != nil {
			line, _ = json.Marshal(replyWire{ID: s.id, Error: &errorCode{Code: s.code, Message: "cannot encode the reply as JSON: " + err.Error()}})
		}
		s.r.fill(s, append(line, '\n'))
	})
}

func (r *replies) fill(s *slot, line []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !s.ordered {
		r.push(line)
		return
	}
	s.line = line
	for len(r.order) > 0 && r.order[0].line != nil {
		r.push(r.order[0].line)
		r.order[0] = nil
		r.order = r.order[1:]
	}
}

// send writes a command.
func (r *replies) send(line []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.push(line)
}

// push writes or queues a line. r.mu must be held.
func (r *replies) push(line []byte) {
	if r.closed || r.closeWhenDrained {
		return
	}
	if r.sink != nil {
		r.sink(line)
		return
	}
	r.queued += len(line)
	if !r.writing && len(r.queue) == 0 && len(line) <= maxAtomicWrite {
		line = line[r.tryWrite(line):]
		if len(line) == 0 {
			return
		}
	}
	r.queue = append(r.queue, line)
	if !r.writing {
		r.writing = true
		go r.write()
	}
}

// maxAtomicWrite is the maximum length of a line that is written to a pipe atomically on
// Linux. macOS may accept only a part of it.
const maxAtomicWrite = 4096

// tryWrite writes as much of a line as it can without blocking, and returns the number of bytes.
// r.mu must be held.
func (r *replies) tryWrite(line []byte) (n int) {
	if err := r.raw.Control(func(fd uintptr) { n, _ = unix.Write(int(fd), line) }); err != nil || n < 0 {
		return 0
	}
	r.sent += n
	return n
}

func (r *replies) write() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.queue) > 0 && !r.closed {
		batch := r.queue
		r.queue = nil
		r.mu.Unlock()
		var err error
		sent := 0
		for _, line := range batch {
			var n int
			n, err = r.f.Write(line)
			sent += n
			if err != nil {
				break
			}
		}
		r.mu.Lock()
		r.sent += sent
		if err != nil { // the executor has exited or closed its input; its exit is reported elsewhere
			r.queue = nil
			break
		}
	}
	r.writing = false
	if r.closeWhenDrained {
		r.closeLocked()
	}
}

// sendJob sends a job, and returns its position in the input.
func (r *replies) sendJob(job []byte) (offset int) {
	if r.jobSink != nil {
		r.jobSink(job)
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.jobOffset = r.queued
	r.push(job)
	return r.jobOffset
}

// jobUnread reports whether the process exited without reading any of its latest job.
func (r *replies) jobUnread() bool {
	read := r.bytesRead()
	r.mu.Lock()
	defer r.mu.Unlock()
	return read <= r.jobOffset
}

// bytesRead returns how much input a process has read before it exited, or math.MaxInt if that is
// unknown.
func (r *replies) bytesRead() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	for deadline := time.Now().Add(time.Second); r.writing && time.Now().Before(deadline); r.mu.Lock() { // the writer will fail without a reader
		r.mu.Unlock()
		time.Sleep(time.Millisecond)
	}
	if r.writing || r.closed {
		return math.MaxInt
	}
	gauge, err := r.gauge.SyscallConn()
	if err != nil {
		return math.MaxInt
	}
	unread := 0
	if gauge.Control(func(fd uintptr) { unread, err = unix.IoctlGetInt(int(fd), pipes.IoctlUnread) }) != nil || err != nil {
		return math.MaxInt
	}
	return r.sent - unread
}

// finish closes the executor's input once the queue is written.
func (r *replies) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeWhenDrained = true
	if !r.writing {
		r.closeLocked()
	}
}

// close closes the executor's input and drops any queued lines.
func (r *replies) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closeLocked()
}

func (r *replies) closeLocked() {
	if r.closed {
		return
	}
	r.closed = true
	r.queue, r.order = nil, nil
	if r.sink != nil {
		r.sink(eofLine)
		return
	}
	r.f.Close()
	r.gauge.Close()
}
