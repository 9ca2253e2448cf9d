package state

import (
	"regexp"
	"strings"
	"sync"
)

// TraceContext is a W3C trace context: a traceparent, optionally followed by a space and a
// tracestate. It is passed on to Python, and no decision depends on it.
type TraceContext string

// maxTraceState is the length of a tracestate that the standard asks every system to pass on.
const maxTraceState = 512

var traceParent = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([0-9a-f]{2})(-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2})(-.*)?$`)
})

// NewTraceContext returns the context for the values of the two headers. As the standard requires, it
// ignores an invalid traceparent, and shortens a long tracestate by whole entries.
func NewTraceContext(parent, vendors string) TraceContext {
	if parent == "" {
		return ""
	}
	m := traceParent().FindStringSubmatch(parent)
	if m == nil {
		return ""
	}
	version, fields, traceID, spanID, extension := m[1], m[2], m[3], m[4], m[5]
	if version == "ff" || version == "00" && extension != "" || strings.Trim(traceID, "0") == "" || strings.Trim(spanID, "0") == "" {
		return ""
	}
	if len(vendors) > maxTraceState {
		vendors = vendors[:max(strings.LastIndexByte(vendors[:maxTraceState+1], ','), 0)]
	}
	if strings.ContainsFunc(vendors, func(r rune) bool { return r < ' ' && r != '\t' || r > '~' }) {
		vendors = ""
	}
	return TraceContext(strings.TrimSpace("00" + fields + " " + vendors))
}

// Sanitized returns the valid part of a context.
func (c TraceContext) Sanitized() TraceContext {
	parent, vendors, _ := strings.Cut(string(c), " ")
	return NewTraceContext(parent, vendors)
}
