// Package parts joins a pickle and its separately stored out-of-band buffers, its parts, into one
// pickle that pickle.load can read.
package parts

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// Fragment is a reference of a value. The zero Fragment stands for any other kind of reference.
type Fragment struct {
	Format   string
	Source   string // a path or a blob key
	Metadata []byte
}

// metadata holds what this package needs of a fragment's metadata. See state.Layout.
type metadata struct {
	Type   any
	Layout struct {
		Parts []int
	}
}

func parseMetadata(text []byte) (m metadata) {
	if json.Unmarshal(text, &m) != nil {
		return metadata{}
	}
	return m
}

// NeedsJoin reports whether a fragment with this metadata has parts.
func NeedsJoin(metadata []byte) bool {
	return bytes.Contains(metadata, []byte(`"parts"`)) && len(parseMetadata(metadata).Layout.Parts) > 0
}

// Plan lists the objects that a joined pickle builds. The last one is its result.
type Plan []object

type object struct {
	kind   byte
	source string
	parts  []int // positions of earlier objects
}

// The kinds of objects, as they appear in keys.
const (
	kindBytes     = 'b'
	kindBytearray = 'a'
	kindPickle    = 'p'
)

// NewPlan returns the plan for the fragment at an index. A part occurs in it only once, however
// often it is used.
func NewPlan(fragments []Fragment, index int) (Plan, error) {
	p := planner{fragments: fragments, positions: map[int]int{}}
	if err := p.add(index); err != nil {
		return nil, fmt.Errorf("reference %d has invalid parts: %w", index, err)
	}
	return p.plan, nil
}

type planner struct {
	fragments []Fragment
	positions map[int]int // in the plan, by index; -1 while its parts are being added
	plan      Plan
}

func (p *planner) add(index int) error {
	switch position, seen := p.positions[index]; {
	case index < 0 || index >= len(p.fragments):
		return fmt.Errorf("reference %d does not exist", index)
	case position < 0:
		return fmt.Errorf("reference %d is a part of itself", index)
	case seen:
		return nil
	}
	p.positions[index] = -1
	f := p.fragments[index]
	o := object{source: f.Source}
	switch m := parseMetadata(f.Metadata); {
	case f.Format == "bytes" && m.Type == "bytearray":
		o.kind = kindBytearray
	case f.Format == "bytes":
		o.kind = kindBytes
	case f.Format == "pickle" || f.Format == "exact":
		o.kind = kindPickle
		for _, part := range m.Layout.Parts {
			if err := p.add(part); err != nil {
				return err
			}
			o.parts = append(o.parts, p.positions[part])
		}
	default:
		return fmt.Errorf("reference %d is neither bytes nor a pickle", index)
	}
	p.positions[index], p.plan = len(p.plan), append(p.plan, o)
	return nil
}

// Sources returns the paths or blob keys that the plan reads.
func (p Plan) Sources() (sources []string) {
	for _, o := range p {
		sources = append(sources, o.source)
	}
	return sources
}
