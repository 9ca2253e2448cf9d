package wire

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestMergeFaults(t *testing.T) {
	t.Parallel()
	udp := func(node string, duration time.Duration) Fault {
		return Fault{Kind: "UDP", Node: node, Name: node, For: duration}
	}
	clock := Fault{Kind: "clock", Node: "b", Name: "b"}
	for name, tt := range map[string]struct {
		byReporter map[string][]Fault
		want       []Fault
	}{
		"all nodes report the same fault":        {map[string][]Fault{"a": {clock}, "b": {clock}, "c": {clock}}, []Fault{clock}},
		"one node is unreachable":                {map[string][]Fault{"a": {udp("c", 5)}, "b": {udp("c", 7)}, "c": {udp("a", 5), udp("b", 5)}}, []Fault{udp("c", 7)}},
		"two nodes report each other":            {map[string][]Fault{"a": {udp("b", 1)}, "b": {udp("a", 1)}}, []Fault{udp("a", 1), udp("b", 1)}},
		"one-way link failure":                   {map[string][]Fault{"a": {udp("b", 1)}, "b": nil, "c": nil}, []Fault{udp("b", 1)}},
		"a node reports itself and another node": {map[string][]Fault{"b": {clock, udp("a", 1)}}, []Fault{udp("a", 1), clock}},
		"no faults":                              {map[string][]Fault{"a": nil}, nil},
	} {
		if diff := cmp.Diff(tt.want, MergeFaults(tt.byReporter)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
