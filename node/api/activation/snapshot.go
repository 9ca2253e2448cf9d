package activation

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Snapshot holds what a report needs from before a change. The web UI keeps its JSON, and may send
// it to another version, so the fields must keep their names and meanings.
type Snapshot struct {
	Schedules map[string]schedule `json:"schedules"`
	Triggers  map[string]trigger  `json:"triggers"`
}

type schedule struct {
	Declared  bool   `json:"declared,omitempty"`
	Paused    bool   `json:"paused,omitempty"`
	Times     string `json:"times"`
	Every     int64  `json:"every,omitempty"` // Times rounds it
	Arguments string `json:"arguments"`       // a digest
}

type trigger struct {
	Watches string `json:"watches"`
	Source  string `json:"source"` // a digest
}

// NewSnapshot returns the snapshot of a workspace's schedules and triggers.
func NewSnapshot(schedules map[string]apitype.Schedule, triggers map[string]apitype.Trigger) Snapshot {
	snapshot := Snapshot{map[string]schedule{}, map[string]trigger{}}
	for name, s := range schedules {
		snapshot.Schedules[name] = newSchedule(s)
	}
	for name, t := range triggers {
		snapshot.Triggers[name] = trigger{t.Watches, sourceDigest(t.Source)}
	}
	return snapshot
}

func newSchedule(s apitype.Schedule) schedule {
	out := schedule{Declared: s.Declared, Paused: s.Paused, Times: DeclaredTimes(s), Arguments: digest(s.Arguments)}
	if s.Every != nil {
		out.Every = *s.Every
	}
	return out
}

func sourceDigest(s apitype.Source) string {
	return digest(s.Kind, apitype.OrEmpty(s.What), apitype.OrEmpty(s.Exclude))
}

func digest(values ...any) string {
	data, _ := json.Marshal(values) // never fails for parts of documents
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}
