package docs

import (
	"strings"
	"testing"
)

func TestLLMSFiles(t *testing.T) {
	t.Parallel()
	handler := Handler()
	for path, wants := range map[string][]string{
		"/llms.txt": {
			"# coflux-node\n\n> ", "is not Coflux", "(llms-full.txt)",
			"\n- [Caching and state](docs/caching.md): skip a step whose arguments have not changed, and reuse its result.\n", "(docs/http.md)",
		},
		"/llms-full.txt": {
			"is not Coflux", "\n# Tutorial\n", "\n# Performance\n", "\n# Python reference\n",
			"(docs/example-incremental-etl.md)", `State[datetime | None]("since")`,
		},
	} {
		body := get(handler, path).Body.String()
		for _, want := range wants {
			if !strings.Contains(body, want) {
				t.Errorf("%s lacks %q", path, want)
			}
		}
		if strings.Contains(body, "```python ") {
			t.Errorf("%s contains a test annotation", path)
		}
	}
}
