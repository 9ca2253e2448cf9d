package state

import (
	"fmt"
	"testing"
)

func TestMaskArguments(t *testing.T) {
	t.Parallel()
	const account = `{"items":["user","ann","key",%s,"id",9007199254740993],"type":"dict"}`
	for _, tt := range []struct{ paths, data, want string }{
		{`[[]]`, `"hunter2"`, `"***"`},
		{`[[]]`, `null`, ``},
		{`[[]]`, `{"type":"default"}`, ``},
		{`[[]]`, `{"type":"ref","index":0}`, ``},
		{`[["key"]]`, fmt.Sprintf(account, `"hunter2"`), fmt.Sprintf(account, `"***"`)},
		{`[["key"]]`, fmt.Sprintf(account, `"**********"`), ``},
		{`[["key"]]`, `"ann:hunter2"`, `"***"`},
		{`[["key"]]`, ``, `"***"`},
		{`[["*","1"]]`, `[["a",1],["b",2]]`, `[["a","***"],["b","***"]]`},
	} {
		w := &Workflow{Definition: []byte(`{"parameters":[{"name":"a"},{"name":"b","secretPaths":` + tt.paths + `}]}`)}
		given := []Value{{Data: []byte(tt.data)}, {Data: []byte(`"plain"`)}}
		got := w.MaskArguments([]string{"b", "a"}, given)
		if string(got[0].Display) != tt.want || got[1].Display != nil {
			t.Errorf("%s of %s: got %s and %s, want %s", tt.paths, tt.data, got[0].Display, got[1].Display, tt.want)
		}
		if string(got[0].Data) != tt.data || given[0].Display != nil {
			t.Errorf("%s of %s: the value has changed", tt.paths, tt.data)
		}
	}
}
