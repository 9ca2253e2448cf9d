package query

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestKeyArgumentMasksPickledSecrets(t *testing.T) {
	for class, want := range map[string]string{"SecretStr": `"***"`, "Customer": `{"#":`} {
		pickle := state.Reference{Kind: "fragment", BlobKey: "7db8", Metadata: []byte(`{"type":"` + class + `"}`)}
		value := &state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{pickle}}
		if got := string(KeyArgument(value)); !strings.HasPrefix(got, want) {
			t.Errorf("a %s has the key %s", class, got)
		}
	}
}
