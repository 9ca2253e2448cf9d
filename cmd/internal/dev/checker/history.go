package checker

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Event is one line of a history. Which fields are set depends on Type; see the package comment.
type Event struct {
	Type  string `json:"type"`
	Event string `json:"event,omitempty"`
	At    int64  `json:"at,omitempty"`

	ID     int64  `json:"id,omitempty"`
	Client string `json:"client,omitempty"`
	Op     string `json:"op,omitempty"`
	Phase  string `json:"phase,omitempty"`
	Key    string `json:"key,omitempty"`
	Token  string `json:"token,omitempty"`
	Error  string `json:"error,omitempty"`
	Stale  bool   `json:"stale,omitempty"`
	// MayCleanUp marks a cancellation after which the run may stay unfinished while it cleans up.
	MayCleanUp bool `json:"mayCleanUp,omitempty"`

	Run       string `json:"run,omitempty"`
	Step      string `json:"step,omitempty"`
	Execution string `json:"execution,omitempty"`
	Parent    string `json:"parent,omitempty"`
	Child     string `json:"child,omitempty"`
	Status    string `json:"status,omitempty"`
	Value     string `json:"value,omitempty"`
	Retries   int    `json:"retries,omitempty"`
	Backoff   int64  `json:"backoff,omitempty"`
	Retry     int    `json:"retry,omitempty"`
	Link      string `json:"link,omitempty"`
	Call      string `json:"call,omitempty"`

	Node    string `json:"node,omitempty"`
	Boot    string `json:"boot,omitempty"`
	PID     int    `json:"pid,omitempty"`
	Session string `json:"session,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Digest  string `json:"digest,omitempty"`
}

// Event types.
const (
	TypeOp      = "op"
	TypeEffect  = "effect"
	TypeFinal   = "final"
	TypeCommit  = "commit"
	TypeDigest  = "digest"
	TypeNemesis = "nemesis"
)

// Operation is a client operation, from invocation to completion.
type Operation struct {
	Event       // the completion; phase is ok, fail or info
	Begin int64 // when it was invoked; Event.At is when it ended
}

// History holds all recorded events, grouped by type.
type History struct {
	Ops     []Operation
	Effects []Event
	Finals  []Event
	Commits []Event // by index
	Digests []Event
}

// unboundedEnd is the end time of an operation that may have taken effect at any time, or not at
// all.
const unboundedEnd = int64(1) << 62

// Load reads a history from the given files and from all *.jsonl files under the given directories.
func Load(paths ...string) (*History, error) {
	var events []Event
	for _, path := range paths {
		err := filepath.WalkDir(path, func(file string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || file != path && !strings.HasSuffix(file, ".jsonl") {
				return err
			}
			f, err := os.Open(file)
			if err != nil {
				return err
			}
			defer f.Close()
			more, err := Read(f)
			if err != nil {
				return fmt.Errorf("%s: %w", file, err)
			}
			events = append(events, more...)
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read history: %w", err)
		}
	}
	if len(events) == 0 {
		return nil, errors.New("read history: no events found, so nothing can be checked")
	}
	return New(events)
}

// Read reads events from JSON lines.
func Read(r io.Reader) ([]Event, error) {
	var events []Event
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 64<<20)
	for n := 1; lines.Scan(); n++ {
		if len(strings.TrimSpace(lines.Text())) == 0 {
			continue
		}
		var e Event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return nil, fmt.Errorf("line %d is not an event: %w", n, err)
		}
		events = append(events, e)
	}
	return events, lines.Err()
}

// New builds a history from events in any order.
func New(events []Event) (*History, error) {
	h := &History{}
	invoked := map[int64]Event{}
	events = slices.Clone(events)
	slices.SortStableFunc(events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	for _, e := range events {
		switch e.Type {
		case TypeOp:
			if err := h.addOp(invoked, e); err != nil {
				return nil, err
			}
		case TypeEffect:
			h.Effects = append(h.Effects, e)
		case TypeFinal:
			h.Finals = append(h.Finals, e)
		case TypeCommit:
			h.Commits = append(h.Commits, e)
		case TypeDigest:
			h.Digests = append(h.Digests, e)
		case TypeNemesis:
		default:
			return nil, fmt.Errorf("unknown event type %q", e.Type)
		}
	}
	for _, e := range invoked { // never completed
		e.Phase, e.At = "info", unboundedEnd
		h.Ops = append(h.Ops, Operation{Event: e, Begin: invoked[e.ID].At})
	}
	slices.SortFunc(h.Ops, func(a, b Operation) int { return cmp.Compare(a.ID, b.ID) })
	slices.SortStableFunc(h.Commits, func(a, b Event) int { return cmp.Compare(a.Index, b.Index) })
	return h, nil
}

func (h *History) addOp(invoked map[int64]Event, e Event) error {
	invocation, known := invoked[e.ID]
	switch {
	case e.Phase == "invoke" && known:
		return fmt.Errorf("operation %d is invoked twice", e.ID)
	case e.Phase == "invoke":
		invoked[e.ID] = e
		return nil
	case !known:
		return fmt.Errorf("operation %d completes (%s) without having been invoked", e.ID, e.Phase)
	case e.Phase != "ok" && e.Phase != "fail" && e.Phase != "info":
		return fmt.Errorf("operation %d has an unknown phase %q", e.ID, e.Phase)
	}
	delete(invoked, e.ID)
	if e.Phase == "info" {
		e.At = unboundedEnd
	}
	h.Ops = append(h.Ops, Operation{Event: e, Begin: invocation.At})
	return nil
}

// stepID returns the step ID contained in an execution ID.
func stepID(execution string) string {
	i := strings.LastIndexByte(execution, ':')
	return execution[:max(i, 0)]
}

// runID returns the run ID contained in a step ID or execution ID.
func runID(id string) string {
	run, _, _ := strings.Cut(id, ":")
	return run
}

// resolver returns a function that maps an execution to the one whose outcome its caller receives,
// following retries and links. If the links form a cycle, the function returns an execution in the
// cycle.
func (h *History) resolver() func(execution string) string {
	next := map[string]string{}
	for _, e := range h.Finals {
		switch {
		case e.Link != "":
			next[e.Execution] = e.Link
		case e.Retry > attemptNumber(e.Execution):
			next[e.Execution] = stepID(e.Execution) + ":" + strconv.Itoa(e.Retry)
		}
	}
	return func(execution string) string {
		for range len(next) {
			if next[execution] == "" {
				break
			}
			execution = next[execution]
		}
		return execution
	}
}

// attemptNumber returns the attempt number contained in an execution ID.
func attemptNumber(execution string) int {
	n := 0
	for _, c := range execution[strings.LastIndexByte(execution, ':')+1:] {
		n = 10*n + int(c-'0')
	}
	return n
}
