package diff

import (
	"regexp"
	"strings"
)

// This file turns the arguments and the state of a pickled object into named fields.

func (p *pickleParser) readHeader(text string) {
	if text, ok := strings.CutPrefix(text, "coflux fields\n"); ok && len(text) < maxNodes {
		for line := range strings.SplitSeq(text, "\n") {
			if words := strings.Split(line, "\t"); len(words) > 1 {
				p.shapes[words[0]] = words[1:]
			}
		}
	}
}

func (p *pickleParser) newObject(class, arguments *node) *node {
	n := &node{kind: kindObject, text: class.text}
	if len(arguments.members) > 0 && !p.addPositional(n, arguments, "tuple") && !p.addPositional(n, arguments, "struct") {
		n.members = []member{{id: "\x00arguments", value: arguments}}
	}
	return n
}

func (p *pickleParser) setState(n, state *node) {
	switch {
	case p.addPositional(n, state, "list"):
	case state.kind == kindDict && len(state.members) > 0 && state.members[0].key == "__dict__": // pydantic
		p.addAttributeDicts(n, state)
	case state.kind == kindDict && n.text != "uuid.UUID":
		p.addAttributes(n, state)
	case state.kind == kindTuple && len(state.members) == 2 && state.members[1].value.kind == kindDict: // slots
		p.addAttributeDicts(n, state)
	default:
		n.members = append(n.members, member{id: "\x00state", value: state})
	}
}

// addPositional adds values as fields if the class of n has the given style, and reports whether it has.
func (p *pickleParser) addPositional(n, values *node, style string) bool {
	shape := p.shapes[n.text]
	if len(shape) != len(values.members)+1 || shape[0] != style {
		return false
	}
	for i, m := range values.members {
		p.addAttribute(n, shape[i+1], m.value)
	}
	return true
}

func (p *pickleParser) addAttributeDicts(n, dicts *node) {
	for _, m := range dicts.members {
		if p.nodesLeft--; p.nodesLeft > 0 && m.value.kind == kindDict {
			p.addAttributes(n, m.value)
		}
	}
}

func (p *pickleParser) addAttributes(n, dict *node) {
	for _, m := range dict.members {
		p.addAttribute(n, m.key, m.value)
	}
}

// attributeName matches the names that are shown. A class may use any dict as its state.
var attributeName = regexp.MustCompile(`^[\pL_]{1,40}\d{0,3}[\pL_]{0,20}$`)

func (p *pickleParser) addAttribute(n *node, name string, value *node) {
	m := member{id: name, value: value}
	if attributeName.MatchString(name) {
		m.step = "." + name
	}
	n.members = append(n.members, m)
	p.nodesLeft--
}
