package consensus

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

// raftLogger logs Raft's info messages at debug level. This package and its callers already log
// what an operator needs to know.
type raftLogger struct {
	hclog.Logger
	outages *sync.Map // maps each message about an unreachable peer to the peer's outage
}

var _ hclog.Logger = raftLogger{}

func newRaftLogger(base hclog.Logger) raftLogger { return raftLogger{base, new(sync.Map)} }

// electionMessages are the messages that Raft repeats several times a second while no majority is
// reachable. 'coflux nodes' and the node's own log report that once.
var electionMessages = []string{"failed to make requestVote RPC", "Election timeout reached, restarting election"}

// unreachableMessages are the messages that Raft repeats several times a second about a peer that
// is down. At most one is logged per unreachableLogInterval, and none while the peer might just be
// restarting.
var unreachableMessages = []string{"failed to heartbeat to", "failed to appendEntries to"}

// isFirstElection reports whether a message is about an election by a node that has never had a
// leader, which is how every mesh starts.
func isFirstElection(msg string, args []any) bool {
	return msg == "heartbeat timeout reached, starting election" && len(args) > 0 && fmt.Sprint(args[len(args)-1]) == ""
}

// decodeFailedMessage is the transport's message about a request that did not arrive. Usually a
// node has just stopped and its connections are closing.
const decodeFailedMessage = "failed to decode incoming command"

func isDisconnectError(arg any) bool {
	err, ok := arg.(error)
	return ok && (errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET))
}

const unreachableLogDelay, unreachableLogInterval = 10 * time.Second, time.Minute

// outage records when a peer last failed to respond, and when the next message about it is due.
type outage struct{ lastFailure, nextLog time.Time }

func (l raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
func (l raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }

func (l raftLogger) Info(msg string, args ...any) { l.Logger.Debug(msg, args...) }

func (l raftLogger) Log(level hclog.Level, msg string, args ...any) {
	if level == hclog.Info || isFirstElection(msg, args) || msg == decodeFailedMessage && slices.ContainsFunc(args, isDisconnectError) || slices.Contains(electionMessages, msg) || slices.Contains(unreachableMessages, msg) && l.suppress(msg, args) {
		level = hclog.Debug
	}
	l.Logger.Log(level, msg, args...)
}

// suppress reports whether a message about a peer, which is the first value in args, should not be
// logged now.
func (l raftLogger) suppress(msg string, args []any) bool {
	key, now := msg+" "+fmt.Sprint(args[:min(len(args), 2)]...), time.Now()
	stored, _ := l.outages.Load(key)
	o, _ := stored.(outage)
	if now.Sub(o.lastFailure) > unreachableLogInterval {
		o.nextLog = now.Add(unreachableLogDelay)
	}
	due := !now.Before(o.nextLog)
	if due {
		o.nextLog = now.Add(unreachableLogInterval)
	}
	o.lastFailure = now
	l.outages.Store(key, o)
	return !due
}

func (l raftLogger) With(args ...any) hclog.Logger {
	return raftLogger{l.Logger.With(args...), l.outages}
}
func (l raftLogger) Named(name string) hclog.Logger {
	return raftLogger{l.Logger.Named(name), l.outages}
}
func (l raftLogger) ResetNamed(name string) hclog.Logger {
	return raftLogger{l.Logger.ResetNamed(name), l.outages}
}
