package wire

import (
	"errors"
	"fmt"
	"strings"
)

// SecretValues returns secrets as environment variables. A secret that the mesh does not have is
// taken from getenv, as in local runs. It is an error if it is not there either.
func SecretValues(secrets []Secret, getenv func(name string) string) (map[string]string, error) {
	if len(secrets) == 0 {
		return nil, nil
	}
	values := map[string]string{}
	for _, s := range secrets {
		if strings.HasPrefix(s.Name, "COFLUX_") { // a worker's environment contains its own token
			return nil, fmt.Errorf("the task requests the secret %s, but names that start with COFLUX_ are reserved for coflux-node settings: choose another name", s.Name)
		}
		if fromEnv := getenv(s.Name); s.Missing != "" && fromEnv != "" {
			s.Value = fromEnv
		} else if s.Missing != "" {
			return nil, errors.New(s.Missing)
		}
		values[s.Name] = s.Value
	}
	return values, nil
}
