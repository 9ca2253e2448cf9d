package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"syscall"

	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// The file consists of NUL-padded slots. The first holds the session ID, and the second holds
// overflowMark while the list is incomplete. Each of the others is empty, or holds an execution ID.
// Another layout needs another file name.
const (
	receivedSlotBytes = 64
	maxReceivedSlots  = 4096
	receivedFileBytes = maxReceivedSlots * receivedSlotBytes

	sessionSlot  = 0
	overflowSlot = 1
	overflowMark = "!"
)

// receivedFile lists the unfinished executions that the agent has received, in shared memory that
// outlives the process (node/leader/DESIGN.md). It is guarded by Agent.mu. The zero value, which is
// also the state after an error, records nothing.
type receivedFile struct {
	file     *os.File
	data     []byte
	free     []int // slots that can be reused
	unused   int   // the first slot that has never been used
	overflow int   // the number of executions without a slot
}

// open locks the file, and returns what an earlier process has recorded, or nil if that is unknown.
// The record stays in the file until begin is called.
func (r *receivedFile) open(path string) (_ *sessions.PreviousSession, err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			f.Close()
		}
	}()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to another user", path)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, receivedFileBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", path, err)
	}
	*r = receivedFile{file: f, data: data}
	return readReceived(f), nil
}

// readReceived returns the record in f, or nil if it is missing or incomplete. It does not use the
// mapping, because that would allocate every page.
func readReceived(f io.Reader) *sessions.PreviousSession {
	data := make([]byte, receivedFileBytes)
	if _, err := io.ReadFull(f, data); err != nil {
		return nil
	}
	slot := func(i int) string {
		return string(bytes.TrimRight(data[i*receivedSlotBytes:][:receivedSlotBytes], "\x00"))
	}
	if slot(sessionSlot) == "" || slot(overflowSlot) != "" {
		return nil
	}
	previous := &sessions.PreviousSession{Session: slot(sessionSlot)}
	for i := overflowSlot + 1; i < maxReceivedSlots; i++ {
		if id := slot(i); id != "" {
			previous.Received = append(previous.Received, id)
		}
	}
	return previous
}

// begin replaces the record with an empty one for a session that has not received anything yet.
func (r *receivedFile) begin(session string) {
	if r.file == nil {
		return
	}
	r.free, r.unused, r.overflow = nil, overflowSlot+1, 0
	if errors.Join(r.file.Truncate(0), r.file.Truncate(receivedFileBytes)) != nil {
		r.close()
	}
	r.write(sessionSlot, session)
}

// add records an execution, and returns the slot to pass to remove.
func (r *receivedFile) add(execution string) (slot int) {
	switch {
	case len(execution) > receivedSlotBytes, len(r.free) == 0 && r.unused == maxReceivedSlots:
		r.overflow++
		r.write(overflowSlot, overflowMark)
		return overflowSlot
	case len(r.free) > 0:
		slot, r.free = r.free[len(r.free)-1], r.free[:len(r.free)-1]
	default:
		slot = r.unused
		r.unused++
	}
	r.write(slot, execution)
	return slot
}

// remove erases an execution whose result has been committed.
func (r *receivedFile) remove(slot int) {
	if slot != overflowSlot {
		r.write(slot, "")
		r.free = append(r.free, slot)
	} else if r.overflow--; r.overflow == 0 {
		r.write(overflowSlot, "")
	}
}

// write sets a slot. If the file system is full or the file has been truncated, it deletes the file.
func (r *receivedFile) write(slot int, text string) {
	if r.file == nil {
		return
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			r.close()
		}
	}()
	data := r.data[slot*receivedSlotBytes:][:receivedSlotBytes]
	clear(data[copy(data, text):])
}

// close deletes the file.
func (r *receivedFile) close() {
	if r.file == nil {
		return
	}
	_ = r.file.Truncate(0) // either this or the removal invalidates the record
	_ = os.Remove(r.file.Name())
	_ = syscall.Munmap(r.data)
	r.file.Close()
	r.file, r.data = nil, nil
}

// openReceived opens Config.ReceivedPath, so that the next session reports the previous one.
func (a *Agent) openReceived() {
	a.mu.Lock()
	defer a.mu.Unlock()
	var err error
	if a.previous, err = a.received.open(a.ReceivedPath); err != nil {
		a.Log.Info("if this node crashes, prefetched calls may use a retry", "reason", err)
	}
}

func (a *Agent) closeReceived() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.received.close()
}
