package parts

import (
	"strconv"
	"strings"
)

// Key encodes a plan whose sources are blob keys, in a form that needs no quoting in a URL or a
// shell. For example, a pickle with two parts is "KEY.a-KEY.b-KEY.p.0.1".
func (p Plan) Key() string {
	var key []byte
	for i, o := range p {
		if i > 0 {
			key = append(key, '-')
		}
		key = append(append(key, o.source...), '.', o.kind)
		for _, part := range o.parts {
			key = strconv.AppendInt(append(key, '.'), int64(part), 10)
		}
	}
	return string(key)
}

// ParseKey is the inverse of Plan.Key. The caller must validate the sources.
func ParseKey(key string) (p Plan, ok bool) {
	for text := range strings.SplitSeq(key, "-") {
		fields := strings.Split(text, ".")
		if len(fields) < 2 || len(fields[1]) != 1 {
			return nil, false
		}
		o := object{source: fields[0], kind: fields[1][0]}
		if o.kind != kindPickle && (len(fields) > 2 || o.kind != kindBytes && o.kind != kindBytearray) {
			return nil, false
		}
		for _, field := range fields[2:] {
			part, err := strconv.Atoi(field)
			if err != nil || part < 0 || part >= len(p) {
				return nil, false
			}
			o.parts = append(o.parts, part)
		}
		p = append(p, o)
	}
	return p, true
}
