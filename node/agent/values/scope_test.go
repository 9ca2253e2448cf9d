package values

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/wire"
)

// A task cannot get its worker's token by requesting it as a secret.
func TestSettingsCannotBeRequestedAsSecrets(t *testing.T) {
	t.Setenv("COFLUX_TOKEN", "cflx_worker")
	secrets := []wire.Secret{{Name: "COFLUX_TOKEN", Missing: "not set"}}
	got, err := new(Scope).UseSecrets(secrets, nil)
	if got != nil || err == nil || !strings.Contains(err.Error(), "start with COFLUX_") {
		t.Errorf("%v, %v", got, err)
	}
}

// An execution fails if one of its secrets is missing.
func TestMissingSecretFailsExecution(t *testing.T) {
	t.Parallel()
	secrets := []wire.Secret{{Name: "A", Value: "v"}, {Name: "C", Missing: "the workspace has no secret C"}}
	got, err := new(Scope).UseSecrets(secrets, nil)
	if got != nil || err == nil || !strings.Contains(err.Error(), "secret C") {
		t.Errorf("%v, %v", got, err)
	}
}
