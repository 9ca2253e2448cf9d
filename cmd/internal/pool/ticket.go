package pool

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The environment of 'coflux pools worker'.
const (
	// TicketVar holds an encoded Ticket.
	TicketVar = "COFLUX_LAUNCH"
	// StartedVar may hold the Unix time at which the job started, from which its time limit counts.
	StartedVar = "COFLUX_LAUNCH_STARTED"
)

// Ticket is everything that the worker of a launch needs. It is encoded as one word of letters, digits,
// - and _, so drivers handle no text that a shell or a manifest could interpret.
type Ticket struct {
	Token, Host, Project, WorkspaceID string
	Secure                            *bool `json:",omitempty"`
	// Args are the flags of 'coflux worker'.
	Args []string
	// Python and Resources are what the worker must find.
	Python    string        `json:",omitempty"`
	Resources state.Amounts `json:",omitempty"`
}

// ticketPrefix lets secret scanners and Redact recognize a ticket.
const ticketPrefix = "cflt_"

func (t Ticket) encode() string {
	data, _ := json.Marshal(t) // cannot fail for these types
	return ticketPrefix + base64.RawURLEncoding.EncodeToString(data)
}

// ParseTicket decodes the value of TicketVar.
func ParseTicket(text string) (t Ticket, err error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(text), ticketPrefix)
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if !ok || err != nil || json.Unmarshal(data, &t) != nil {
		return t, errors.New(TicketVar + " is not set to the line that the driver's start command gets on stdin. If srun starts the worker, use srun --export=ALL")
	}
	return t, nil
}

var secretPattern = regexp.MustCompile(`cfl[txj]_[\w-]+`)

// redact removes tickets and tokens from what a driver or a job has printed.
func redact(text string) string { return secretPattern.ReplaceAllString(text, "[redacted]") }

// ticketFlags are the flags of a worker that follow from the pool file.
var ticketFlags = []string{"--deployed", "--name", "--concurrency", "--time-limit", "--idle-timeout", "--provides", "--accepts", "--resource", "--checkpoint-grace", "--lease"}

// workerArgs returns the flags for a worker of the pool.
func (f *File) workerArgs(name string) []string {
	duration := func(ms int64) string { return millis(ms).String() }
	s := f.Spec
	args := []string{"--deployed", "--name=" + name, fmt.Sprintf("--concurrency=%d", s.Slots), "--time-limit=" + duration(s.TimeLimit),
		"--idle-timeout=" + duration(s.IdleTimeout), "--connect-timeout=5m"}
	if f.checkpointGrace > 0 {
		args = append(args, "--checkpoint-grace="+duration(f.checkpointGrace))
	}
	if f.lease > 0 {
		args = append(args, "--lease="+duration(f.lease), "--connect-timeout="+max(millis(f.lease), 5*time.Minute).String())
	}
	addTags := func(flag string, tags state.Tags) {
		for _, r := range state.ParseRequires(tags.Canonical()) {
			for _, value := range r.Values {
				args = append(args, flag+"="+r.Name+":"+value)
			}
		}
	}
	addTags("--provides", s.Provides)
	addTags("--accepts", s.Accepts)
	for _, name := range slices.Sorted(maps.Keys(s.Resources)) {
		args = append(args, fmt.Sprintf("--resource=%s=%d", name, s.Resources[name]/state.AmountUnit))
	}
	if f.cacheDir != "" {
		args = append(args, "--cache-dir="+f.cacheDir)
	}
	return append(args, f.WorkerArgs...)
}
