package human

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/value/render"
)

func TestOneLine(t *testing.T) {
	t.Parallel()
	long, err := new(render.Renderer).Render([]byte(`{"type":"dict","items":["text","` + strings.Repeat("a [\\n ", 20) + `","more",[{}, ` + strings.Repeat("1", 100) + `]]}`))
	want := `{"text": "` + strings.Repeat("a [\\n ", 20) + `", "more": [{}, ` + strings.Repeat("1", 100) + `]}`
	if got := OneLine(long); err != nil || !strings.Contains(long, "\n") || got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}
