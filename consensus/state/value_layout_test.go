package state

import (
	"cmp"
	"testing"
)

func TestSplitLayout(t *testing.T) {
	for metadata, rest := range map[string]string{ // "" if there is no layout
		`{"type":"ndarray","layout":{"key":"k","private":[1]}}`: `{"type":"ndarray"}`,
		`{"type": "ndarray", "layout": {"key": "k"}}`:           `{"type": "ndarray"}`,
		`{"type":"layout","layout":{"key":"k"}}`:                `{"type":"layout"}`,
		`{"layout":{"key":"k"}}`:                                `{}`,
		`{"type":"layout"}`:                                     "",
		`{"a":{"layout":{"key":"k"}}}`:                          "",
		`{"layout":{"key":"k"},"a":1}`:                          "",
		`{"layout":{"key":"k","parts":"x"}}`:                    "",
		`{"layout":null}`:                                       "",
		`["layout",{"key":"k"}]`:                                "",
		`{"layout"`:                                             "",
		``:                                                      "",
	} {
		input := []byte(metadata)
		layout, got := SplitLayout(input)
		if string(got) != cmp.Or(rest, metadata) || (layout.Key == "k") != (rest != "") || string(input) != metadata {
			t.Errorf("SplitLayout(%s) = %+v, %s, and left its input as %s", metadata, layout, got, input)
		}
	}
}

func TestSizeWithParts(t *testing.T) {
	references := []Reference{
		{Size: 1, Metadata: []byte(`{"layout":{"parts":[1,1,-1,9]}}`)},
		{Size: 10, Metadata: []byte(`{"layout":{"parts":[0,2]}}`)},
		{Size: 100}, {Size: 1000},
	}
	if got := SizeWithParts(references, 0, func(r Reference) (int64, []byte) { return r.Size, r.Metadata }); got != 111 {
		t.Errorf("got %d, want 111", got)
	}
}
