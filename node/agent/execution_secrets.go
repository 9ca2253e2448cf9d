package agent

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// secrets returns the execution's secrets as environment variables. A secret that the mesh does not
// have is taken from this process's environment, as in local runs. If it is not there either, the
// execution fails.
func (e *execution) secrets() (map[string]string, error) {
	if len(e.assign.Secrets) == 0 {
		return nil, nil
	}
	values, getenv := map[string]string{}, e.a.Getenv
	if getenv == nil {
		getenv = os.Getenv
	}
	for _, s := range e.assign.Secrets {
		if strings.HasPrefix(s.Name, "COFLUX_") { // a worker's environment contains its own token
			return nil, fmt.Errorf("the task requests the secret %s, but names that start with COFLUX_ are reserved for Coflux settings: choose another name", s.Name)
		}
		if fromEnv := getenv(s.Name); s.Missing != "" && fromEnv != "" {
			s.Value = fromEnv
		} else if s.Missing != "" {
			return nil, errors.New(s.Missing)
		}
		values[s.Name] = s.Value
		e.addSecrets(s.Value)
	}
	return values, nil
}
