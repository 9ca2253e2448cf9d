package testnode

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// The plugin's own tests (pyexec/sdk/tests/plugin) cover the server.

func TestSkipFiresDueTimers(t *testing.T) {
	c := NewClock()
	c.setPaused(true)
	start, fired := c.Now(), make(chan string, 3)
	c.AfterFunc(time.Hour, func() { fired <- "first" })
	c.AfterFunc(time.Minute, func() { fired <- "stopped" }).Stop()
	c.AfterFunc(time.Minute, func() { fired <- "reset" }).Reset(2 * time.Hour)
	for i, want := range []string{"first", "reset"} {
		if got := c.next() - start; got != int64(i+1)*time.Hour.Milliseconds() {
			t.Fatalf("timer %q is due after %d ms", want, got)
		}
		c.skip(time.Hour.Milliseconds())
		if got := <-fired; got != want {
			t.Fatalf("timer %q fired, want %q", got, want)
		}
	}
	if next := c.next(); next != 0 {
		t.Errorf("a timer is still due at %d", next)
	}
}

func TestPausedClockDoesNotFireTimers(t *testing.T) {
	c := NewClock()
	c.setPaused(true)
	start, fired := c.Now(), make(chan struct{})
	c.AfterFunc(time.Millisecond, func() { close(fired) })
	time.Sleep(10 * time.Millisecond)
	if c.Now() != start || c.next() != start+1 {
		t.Fatalf("the paused clock moved from %d to %d, with a timer at %d", start, c.Now(), c.next())
	}
	c.setPaused(false)
	<-fired
}

// The detector reads the runtime's stack dump, whose format may change with a new version of Go.
func TestIdleDetector(t *testing.T) {
	var d idleDetector
	var stop atomic.Bool
	go func() {
		for !stop.Load() {
		}
	}()
	if d.idle() {
		t.Error("idle() = true while a goroutine is running")
	}
	stop.Store(true)
	for !d.idle() {
		runtime.Gosched()
	}
}
