package diff

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"strconv"
)

// pickleParser reads the structure of a pickle with protocol 4 or 5. It executes nothing.
type pickleParser struct {
	*reader
	data   string
	parts  []int // the references of the remaining out-of-band buffers
	stack  []*node
	marks  []int
	memo   []*node
	shapes map[string][]string // by class: its style and fields, from the header (_class_fields.py)
	failed bool
}

// parsePickle returns nil for a pickle that is invalid, unsupported or too large.
func (r *reader) parsePickle(data []byte, parts []int) *node {
	p := pickleParser{reader: r, data: string(data), parts: parts, shapes: map[string][]string{}}
	for !p.failed && r.nodesLeft > 0 {
		opcode := byte(p.uint(1))
		if opcode == '.' && len(p.stack) == 1 { // STOP
			return p.pop()
		}
		p.step(opcode)
	}
	return nil
}

// lengthBytes is the size of the first operand of the opcodes that come in several sizes.
var lengthBytes = [256]uint64{0x8c: 1, 'X': 4, 0x8d: 8, 'C': 1, 'B': 4, 0x8e: 8, 0x96: 8, 'K': 1, 'M': 2, 'J': 4, 'h': 1, 'j': 4, 0x80: 1, 0x95: 8, 0x8a: 1, 'G': 8}

// step interprets an opcode. The comments have the names from Python's pickletools.
func (p *pickleParser) step(opcode byte) {
	switch operand := p.uint(lengthBytes[opcode]); opcode {
	case 0x80, 0x95, 0x98: // PROTO, FRAME, READONLY_BUFFER
	case 'N': // NONE
		p.push(&node{text: fmt.Sprint(nil)})
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		p.push(&node{text: fmt.Sprint(opcode == 0x88)})
	case 'K', 'M', 'J': // BININT
		p.push(&node{text: fmt.Sprint(int32(operand))})
	case 0x8a: // LONG1
		p.push(&node{text: formatLong([]byte(p.take(operand)))})
	case 'G': // BINFLOAT
		p.push(&node{text: formatFloat(math.Float64frombits(bits.ReverseBytes64(operand)))})
	case 0x8c, 'X', 0x8d: // BINUNICODE
		p.push(&node{kind: kindString, text: p.take(operand)})
	case 'C', 'B', 0x8e, 0x96: // BINBYTES, BYTEARRAY8: identified by their blob key, as outside a pickle
		p.push(&node{text: fmt.Sprintf("%x", sha256.Sum256([]byte(p.take(operand))))})
	case ']': // EMPTY_LIST
		p.push(&node{kind: kindList})
	case '}': // EMPTY_DICT
		p.push(&node{kind: kindDict})
	case 0x8f: // EMPTY_SET
		p.push(&node{kind: kindSet})
	case ')': // EMPTY_TUPLE
		p.push(&node{kind: kindTuple})
	case 0x85, 0x86, 0x87: // TUPLE1, TUPLE2, TUPLE3
		p.push((&node{kind: kindTuple}).addItems(p.popN(int(opcode - 0x84))...))
	case 't': // TUPLE
		p.push((&node{kind: kindTuple}).addItems(p.popToMark()...))
	case 0x91: // FROZENSET
		p.push((&node{kind: kindSet}).addItems(p.popToMark()...))
	case 'a': // APPEND
		item := p.pop()
		p.top().addItems(item)
	case 'e', 0x90: // APPENDS, ADDITEMS
		items := p.popToMark()
		p.top().addItems(items...)
	case 's': // SETITEM
		items := p.popN(2)
		p.top().addPairs(items)
	case 'u': // SETITEMS
		items := p.popToMark()
		p.top().addPairs(items)
	case '(': // MARK
		p.marks = append(p.marks, len(p.stack))
		p.failed = len(p.marks) > maxNodes
	case '0': // POP
		if n := p.pop(); len(p.memo) == 0 {
			p.readHeader(n.text)
		}
	case '1': // POP_MARK
		p.popToMark()
	case 0x94: // MEMOIZE
		p.failed = len(p.memo) > maxNodes
		p.memo = append(p.memo, p.top())
	case 'h', 'j': // BINGET
		if p.failed = operand >= uint64(len(p.memo)); !p.failed {
			p.push(p.memo[operand])
		}
	case 0x93: // STACK_GLOBAL
		name := p.pop()
		p.push(&node{kind: kindObject, text: fmt.Sprintf("%.200s.%.200s", p.pop().text, name.text)})
	case 'R', 0x81: // REDUCE, NEWOBJ
		arguments := p.pop()
		p.push(p.newObject(p.pop(), arguments))
	case 0x92: // NEWOBJ_EX
		keywords, arguments := p.pop(), p.pop()
		p.push(p.newObject(p.pop(), arguments))
		p.addAttributes(p.top(), keywords)
	case 'b': // BUILD
		state := p.pop()
		p.setState(p.top(), state)
	case 'Q': // BINPERSID
		text := p.top().text
		if index, err := strconv.Atoi(text[:min(len(text), 20)]); err == nil {
			p.pop()
			p.push(p.reference(index))
		}
	case 0x97: // NEXT_BUFFER
		if p.failed = len(p.parts) == 0; !p.failed {
			p.push(p.reference(p.parts[0]))
			p.parts = p.parts[1:]
		}
	default:
		p.failed = true
	}
}

func (p *pickleParser) take(n uint64) (text string) {
	if n > uint64(len(p.data)) {
		p.failed = true
		return ""
	}
	text, p.data = p.data[:n], p.data[n:]
	return text
}

func (p *pickleParser) uint(size uint64) uint64 {
	var padded [8]byte
	copy(padded[:], p.take(size))
	return binary.LittleEndian.Uint64(padded[:])
}

// formatLong formats a little-endian integer in two's complement.
func formatLong(data []byte) string {
	slices.Reverse(data)
	n := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return n.String()
}

func (p *pickleParser) push(n *node) {
	p.stack = append(p.stack, n)
	p.nodesLeft--
}

func (p *pickleParser) top() *node {
	if len(p.stack) == 0 {
		p.failed = true
		return &node{}
	}
	return p.stack[len(p.stack)-1]
}

func (p *pickleParser) pop() *node {
	n := p.top()
	p.popN(1)
	return n
}

// popN returns a slice that is valid until the next push.
func (p *pickleParser) popN(n int) (items []*node) {
	if n < 0 || n > len(p.stack) {
		p.failed = true
		return nil
	}
	p.stack, items = p.stack[:len(p.stack)-n], p.stack[len(p.stack)-n:]
	return items
}

func (p *pickleParser) popToMark() []*node {
	if len(p.marks) == 0 {
		p.failed = true
		return nil
	}
	mark := p.marks[len(p.marks)-1]
	p.marks = p.marks[:len(p.marks)-1]
	return p.popN(len(p.stack) - mark)
}
