package apitype

import (
	"fmt"
	"time"
)

// Stall is a period in which a node could hardly work, or a task that it stopped to prevent one.
type Stall struct {
	At         int64 `json:"at"`         // ms
	DurationMs int64 `json:"durationMs"` // 0 if a task was stopped
	// Resource is cpu, memory, disk or processes, or empty if the cause is unknown.
	Resource string `json:"resource,omitempty"`
	// Cause describes the shortage for people.
	Cause string `json:"cause"`
	// RunID is the run that was stopped or that used the most of the resource, if the caller may see it.
	RunID string `json:"runId,omitempty"`
	// Ongoing indicates that the node is still waiting for its disk.
	Ongoing bool `json:"ongoing,omitempty"`
}

// Describe returns a sentence about the stall of a node, given its formatted time.
func (s Stall) Describe(node, at string) string {
	duration := (time.Duration(s.DurationMs) * time.Millisecond).Round(time.Second)
	culprit := ""
	if s.RunID != "" {
		culprit = ", mostly run " + s.RunID
	}
	switch {
	case s.DurationMs == 0 && s.RunID != "":
		return fmt.Sprintf("%s stopped a task of run %s at %s: %s", node, s.RunID, at, s.Cause)
	case s.DurationMs == 0:
		return fmt.Sprintf("%s stopped a task at %s: %s", node, at, s.Cause)
	case s.Ongoing:
		return fmt.Sprintf("%s has been stalled for %s, since %s: %s%s", node, duration, at, s.Cause, culprit)
	}
	return fmt.Sprintf("%s stalled for %s at %s: %s%s", node, duration, at, s.Cause, culprit)
}

// DescribeUTC is Describe for readers on other machines.
func (s Stall) DescribeUTC(node string) string {
	return s.Describe(node, time.UnixMilli(s.At).UTC().Format(time.TimeOnly)+" UTC")
}

// End returns when the stall ended, in ms.
func (s Stall) End() int64 { return s.At + s.DurationMs }

// DescribePause returns a sentence about a node that has paused tasks.
func (n Node) DescribePause() string {
	return n.Name + " has no contact with the mesh, and has paused the tasks that could be restarted elsewhere. They continue if the outage ends within two minutes"
}
