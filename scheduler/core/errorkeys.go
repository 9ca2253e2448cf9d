package core

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ErrorKey identifies the failures of a workflow that form a group. Archive files store it.
type ErrorKey struct {
	// Type is the name of the exception, or else of the result type.
	Type string `json:"type"`
	// Task has raised the error, or is "" for the workflow itself.
	Task string `json:"task,omitempty"`
	// Statement is a hash of the code that has raised it, which survives edits of other lines.
	Statement uint64 `json:"statement,omitempty"`
	// Difference is the SharedDifferenceID at which a strict run has stopped, or "".
	Difference string `json:"difference,omitempty"`
}

// NewErrorKey returns the key of a failure that the execution origin has raised. origin may be nil.
func NewErrorKey(result *state.Result, origin *state.Execution) ErrorKey {
	key, err := ErrorKey{Type: result.Type.String()}, result.Error
	if origin != nil && origin.Step > 1 {
		key.Task, err = origin.Target, cmp.Or(origin.Result.Error, err)
	}
	if err == nil {
		return key
	}
	if key.Difference = StopOf(result).Shared; err.Type != "internal" {
		key.Type = err.Type[strings.LastIndexByte(err.Type, '.')+1:]
	}
	if frame := RaisingFrame(err); frame != nil {
		key.Statement = xxhash.Sum64String(frame.Name + " " + strings.TrimSpace(frame.Code))
	}
	return key
}

// RaisingFrame returns the innermost frame of an error, or nil if it has none.
func RaisingFrame(err *state.Error) *state.Frame {
	for i := range slices.Backward(err.Frames) {
		if err.Frames[i].File != "" {
			return &err.Frames[i]
		}
	}
	return nil
}

// GroupID identifies the group in a workflow. It is the same on all nodes.
func (k ErrorKey) GroupID(module, workflow string) string {
	return fmt.Sprintf("F%010x", xxhash.Sum64(fmt.Appendln(nil, module, workflow, k.Type+k.Difference, k.Task, k.Statement))>>24)
}
