package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/value/render"
)

const (
	// maxHanded is how many streams, and how many checkpoints, are shown below a step.
	maxHanded = 5
	// maxCheckpoint is how much is shown of the value of a checkpoint, characters.
	maxCheckpoint = 60
)

// errElsewhere says that a part of a value is a blob.
var errElsewhere = errors.New("it is in a blob")

// handed shows the warnings of a step, the streams that it writes, and the checkpoints that it keeps.
func (t *tree) handed(s *client.Step, depth int) {
	indent := span{plain, strings.Repeat("  ", depth)}
	for _, warning := range warningsOf(s) {
		for text := range strings.Lines("warning: " + warning) {
			t.lines = append(t.lines, line{indent, {yellow, strings.TrimRight(text, "\n")}})
		}
	}
	for i, id := range slices.Sorted(maps.Keys(s.Streams)) {
		if i == maxHanded {
			t.lines = append(t.lines, line{indent, {dim, fmt.Sprintf("and %s more", count(len(s.Streams)-i, "stream"))}})
			break
		}
		stream := s.Streams[id]
		t.lines = append(t.lines, line{indent, {dim, "stream " + id + " "}, {plain, count(int(stream.Length), "item") + ", " + streamState(stream.State)}})
	}
	for i, name := range slices.Sorted(maps.Keys(s.Checkpoints)) {
		if i == maxHanded {
			t.lines = append(t.lines, line{indent, {dim, fmt.Sprintf("and %s more", count(len(s.Checkpoints)-i, "checkpoint"))}})
			break
		}
		t.lines = append(t.lines, line{indent, {dim, "checkpoint "}, {plain, quoted(name) + " = " + checkpointText(s.Checkpoints[name])}})
	}
}

// warningsOf returns the first few different warnings of all attempts.
func warningsOf(s *client.Step) (warnings []string) {
	latest, _ := s.Latest()
	for attempt := 1; attempt <= latest; attempt++ {
		if e := s.Executions[strconv.Itoa(attempt)]; e != nil {
			for _, text := range e.Warnings {
				if len(warnings) < maxHanded && !slices.Contains(warnings, text) {
					warnings = append(warnings, text)
				}
			}
		}
	}
	return warnings
}

func streamState(state string) string {
	switch state {
	case "open", "paused":
		return state
	}
	return "ended (" + state + ")"
}

// checkpointText is the beginning of a value, without asking a node for the rest.
func checkpointText(v client.Value) string {
	if v.Type == "blob" {
		return sizeText(float64(v.Size))
	}
	text, err := (&render.Renderer{References: v.References, Load: func(string) ([]byte, error) { return nil, errElsewhere }}).Render(v.Data)
	if err != nil {
		return "…"
	}
	shown := []rune(oneLine(text))
	if len(shown) > maxCheckpoint {
		return string(shown[:maxCheckpoint]) + "…"
	}
	return string(shown)
}
