//go:build !linux || portable

package supervisor

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func channelPair(t *testing.T) (a, b *channel) {
	t.Helper()
	left, right, err := controlPair()
	if err != nil {
		t.Fatal(err)
	}
	if a, err = newChannel(left); err != nil {
		t.Fatal(err)
	}
	if b, err = newChannel(right); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.close)
	t.Cleanup(b.close)
	return a, b
}

// The buffer is as small as on macOS, so most frames need several writes.
func TestFramesKeepTheirDescriptors(t *testing.T) {
	t.Parallel()
	sender, receiver := channelPair(t)
	sender.conn.SetWriteBuffer(8 << 10)
	const count = 60
	textOf := func(id uint64) string { return strings.Repeat("x", int(id*id*40)) }
	for id := range uint64(count) {
		go func() {
			files := slices.Repeat([]*os.File{os.Stderr}, int(id%maxFiles))
			if err := sender.send(message{ID: id, Text: textOf(id)}, files, time.Minute); err != nil {
				t.Error(err)
			}
		}()
	}
	for range count {
		m, fds, err := receiver.receive(time.Time{})
		if err != nil || m.Text != textOf(m.ID) || len(fds) != int(m.ID%maxFiles) {
			t.Fatalf("message %d has %d bytes and %d descriptors: %v", m.ID, len(m.Text), len(fds), err)
		}
		for _, fd := range fds {
			if flags, _ := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); flags&unix.FD_CLOEXEC == 0 {
				t.Error("a process would inherit a received descriptor")
			}
		}
		closeAll(fds)
	}
}

// A node that is stopped during a write must not keep the supervisor from enforcing leases.
func TestHalfOfAFrameDoesNotBlock(t *testing.T) {
	t.Parallel()
	sender, receiver := channelPair(t)
	for _, b := range []byte("\x00\x00\x00\x08\x00\x00\x00\x00" + `{"id":7}`) {
		if _, _, err := receiver.receive(time.Now()); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("an incomplete frame gave %v", err)
		}
		sender.conn.Write([]byte{b})
	}
	if m, _, err := receiver.receive(time.Now()); m.ID != 7 || err != nil {
		t.Errorf("received %+v, %v", m, err)
	}
}

func TestLostDescriptorsAreAnError(t *testing.T) {
	t.Parallel()
	sender, receiver := channelPair(t)
	sender.conn.Write([]byte("\x00\x00\x00\x02\x00\x00\x00\x03{}"))
	if _, _, err := receiver.receive(time.Time{}); err == nil || !strings.Contains(err.Error(), "0 of its 3 descriptors") {
		t.Errorf("the error is %v", err)
	}
}
