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

// raftLogger logs Raft's information as debugging. This package and its callers log themselves what an operator has to know.
type raftLogger struct {
	hclog.Logger
	off *sync.Map // by message about an unreachable peer, its outage
}

var _ hclog.Logger = raftLogger{}

func newRaftLogger(under hclog.Logger) raftLogger { return raftLogger{under, new(sync.Map)} }

// elections are the messages that Raft repeats several times a second while no majority can be reached. 'coflux nodes' and the node's
// own log tell it once.
var elections = []string{"failed to make requestVote RPC", "Election timeout reached, restarting election"}

// unreachable are the messages that Raft repeats several times a second about a peer that is off. One in unreachableEvery is enough, and none while the peer
// may only have been started again.
var unreachable = []string{"failed to heartbeat to", "failed to appendEntries to"}

// firstElection tells whether a message is about an election by a node that has known no leader. That is how every mesh starts.
func firstElection(msg string, args []any) bool {
	return msg == "heartbeat timeout reached, starting election" && len(args) > 0 && fmt.Sprint(args[len(args)-1]) == ""
}

// undecoded is the message of the transport about a request that does not arrive. Usually a node has just stopped, and its connections end.
const undecoded = "failed to decode incoming command"

func disconnected(arg any) bool {
	err, ok := arg.(error)
	return ok && (errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET))
}

const unreachableFirst, unreachableEvery = 10 * time.Second, time.Minute

// outage says when a peer last did not answer, and when that is to be logged next.
type outage struct{ seen, next time.Time }

func (l raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
func (l raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }

func (l raftLogger) Info(msg string, args ...any) { l.Logger.Debug(msg, args...) }

func (l raftLogger) Log(level hclog.Level, msg string, args ...any) {
	if level == hclog.Info || firstElection(msg, args) || msg == undecoded && slices.ContainsFunc(args, disconnected) || slices.Contains(elections, msg) || slices.Contains(unreachable, msg) && l.again(msg, args) {
		level = hclog.Debug
	}
	l.Logger.Log(level, msg, args...)
}

// again tells whether a message about a peer, the first of the values, is not to be logged now.
func (l raftLogger) again(msg string, args []any) bool {
	key, now := msg+" "+fmt.Sprint(args[:min(len(args), 2)]...), time.Now()
	known, _ := l.off.Load(key)
	o, _ := known.(outage)
	if now.Sub(o.seen) > unreachableEvery {
		o.next = now.Add(unreachableFirst)
	}
	due := !now.Before(o.next)
	if due {
		o.next = now.Add(unreachableEvery)
	}
	o.seen = now
	l.off.Store(key, o)
	return !due
}

func (l raftLogger) With(args ...any) hclog.Logger  { return raftLogger{l.Logger.With(args...), l.off} }
func (l raftLogger) Named(name string) hclog.Logger { return raftLogger{l.Logger.Named(name), l.off} }
func (l raftLogger) ResetNamed(name string) hclog.Logger {
	return raftLogger{l.Logger.ResetNamed(name), l.off}
}
