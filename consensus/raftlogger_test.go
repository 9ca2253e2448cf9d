package consensus

import (
	"bytes"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Each unreachable peer is logged separately, once a minute. A peer that was restarted is not
// logged.
func TestUnreachablePeerLogsAreRateLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := newRaftLogger(hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info}))
		for second := range 90 {
			l.Named("x").Error("failed to heartbeat to", "peer", "a:1", "error", "refused")
			l.Error("failed to heartbeat to", "peer", "b:1", "error", "refused")
			if second < 5 {
				l.Error("failed to heartbeat to", "peer", "c:1", "error", "refused")
			}
			l.Error("something else")
			time.Sleep(time.Second)
		}
		for text, want := range map[string]int{"a:1": 2, "b:1": 2, "c:1": 0, "something else": 90} {
			if got := strings.Count(out.String(), text); got != want {
				t.Errorf("%s appears in %d lines, want %d", text, got, want)
			}
		}
	})
}

// A closed connection is not an error, but data that is not Raft's protocol is.
func TestClosedConnectionsAreNotLoggedAsErrors(t *testing.T) {
	t.Parallel()
	for err, wantLogged := range map[error]bool{
		&net.OpError{Op: "read", Err: net.ErrClosed}:                                  false,
		&net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ECONNRESET)}: false,
		errors.New("unknown rpc type 71"):                                             true,
	} {
		var out bytes.Buffer
		newRaftLogger(hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info})).Error(decodeFailedMessage, "error", err)
		if got := out.Len() > 0; got != wantLogged {
			t.Errorf("%v: logged %v, want %v", err, got, wantLogged)
		}
	}
}

func TestOnlyLeaderLossIsLoggedAsWarning(t *testing.T) {
	t.Parallel()
	for leader, wantLogged := range map[string]bool{"": false, "n1": true} {
		var out bytes.Buffer
		newRaftLogger(hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info})).Warn("heartbeat timeout reached, starting election", "last-leader-addr", leader, "last-leader-id", leader)
		if got := out.Len() > 0; got != wantLogged {
			t.Errorf("last leader %q: logged %v, want %v", leader, got, wantLogged)
		}
	}
}
