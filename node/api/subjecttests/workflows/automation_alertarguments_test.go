package workflows

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/tidwall/gjson"
)

func TestHandlerArguments(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	other := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "other"}).WorkspaceID
	m.Must(&auth.SetSecret{RequestID: apitest.RequestIDAt(m.Now()), Workspace: w, Name: "KEY", Sealed: s.Secrets.Seal(w, "KEY", "correct-horse")})
	inline := func(text string) state.Value { return state.Value{Data: []byte(text)} }
	submit := func(arguments ...state.Value) string { return m.Submit(w, "m", "t", arguments...).RunID }
	stored, err := s.StoreValue(t.Context(), []byte(`"`+strings.Repeat("x", 100_000)+`"`))
	if err != nil {
		t.Fatal(err)
	}
	read := func(run, path string, now int64) (string, error) {
		content, err := automation.WithRunArguments(t.Context(), s.Service, m.Store.View(), w, fmt.Appendf(nil, `{"events":[{"kind":"failed","run":%q}]}`, run), now)
		return gjson.GetBytes(content, "events.0.arguments"+path).Raw, err
	}
	for name, c := range map[string]struct{ run, path, want string }{
		"none":            {submit(), "", `[]`},
		"plain":           {submit(inline(`12345678901234567890`), inline(`{"type":"dict","items":["a",null]}`)), "", `[12345678901234567890,{"a":null}]`},
		"from a client":   {submit(inline(`"key=correct-horse"`)), "", `["key=***"]`},
		"sealed":          {submit(state.Value{Data: []byte(`"***"`), Sealed: new(inline(`"encrypted"`))}), "", `["***"]`},
		"large":           {submit(stored), ".0", `"` + strings.Repeat("x", 100_000) + `"`},
		"too large":       {submit(stored, stored, stored, inline("7")), ".[2,3]", `[{"omitted":"the run's arguments exceed 256 KiB"},7]`},
		"too deep":        {submit(inline(strings.Repeat("[", 127) + strings.Repeat("]", 127))), "", `[{"omitted":"nested too deeply"}]`},
		"other workspace": {m.Submit(other, "m", "t", inline("1")).RunID, "", ""},
		"deleted":         {"Rgone", "", ""},
	} {
		if got, err := read(c.run, c.path, 0); err != nil || got != c.want {
			t.Errorf("%s: arguments = %.100s, %v, want %.100s", name, got, err, c.want)
		}
	}
	lost := submit(state.Value{BlobKey: strings.Repeat("a", 64), Size: 10})
	if _, err := read(lost, "", 0); err == nil {
		t.Error("the notification does not wait for an unreadable argument")
	}
	if got, err := read(lost, ".0.omitted", automation.ArgumentsGracePeriod); err != nil || got == "" {
		t.Errorf("a lost argument is omitted with the reason %s, %v", got, err)
	}
}
