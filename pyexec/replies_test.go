package pyexec

import (
	"bytes"
	"io"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/pipes"
)

// Lines arrive whole and in order when the pipe is full, and what has not been read is counted.
func TestRepliesInAFullPipe(t *testing.T) {
	t.Parallel()
	ps, err := pipes.New(false)
	if err != nil {
		t.Fatal(err)
	}
	defer ps.CloseAll()
	r, err := newReplies(ps.CmdW, ps.InputGauge())
	if err != nil {
		t.Fatal(err)
	}
	want := []byte("job\n")
	if r.sendJob(want); !r.jobUnread() {
		t.Error("the job counts as read")
	}
	for i := range 100 {
		line := bytes.Repeat([]byte{byte(i)}, maxAtomicWrite-i)
		want = append(want, line...)
		r.send(line)
	}
	got := make([]byte, len(want))
	if _, err := io.ReadFull(ps.CmdR, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the lines have changed (%v)", err)
	}
}
