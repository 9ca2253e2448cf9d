package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func TestStepWithSecretsCanAskQuestions(t *testing.T) {
	t.Parallel()
	for _, schema := range []string{"", `{"type":"boolean"}`} {
		value := protocol.Inline([]byte(`"report.csv very-secret-value"`))
		value.Canonical, value.Local = "0123456789abcdef0123", true
		req := protocol.InputRequest{Template: "{x}?", Schema: schema, Placeholders: map[string]protocol.Value{"x": value}}
		if err := (values.Store{}).RedactPrompt((*mask.Masker)(nil).With("very-secret-value"), &req); err != nil {
			t.Fatal(err)
		}
		if err := checkInput(&req); err != nil {
			t.Errorf("schema %q: %v", schema, err)
		}
		if got := req.Placeholders["x"]; got.Canonical == "" || !got.Local {
			t.Errorf("a later attempt would not recognize %+v", got)
		}
	}
}
