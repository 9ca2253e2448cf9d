package agent

import (
	"os"

	"github.com/coflux-mesh/coflux/node/wire"
)

// secrets returns the execution's secrets as environment variables, and redacts them from then on.
func (e *execution) secrets() (map[string]string, error) {
	getenv := e.a.Getenv
	if getenv == nil {
		getenv = os.Getenv
	}
	values, err := wire.SecretValues(e.assign.Secrets, getenv)
	for _, value := range values {
		e.addSecrets(value)
	}
	return values, err
}
