package pyexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// Supported protocol versions. The newer version is a superset of the older one, except where the
// code checks usesNextProtocol.
const (
	apiVersion  = "0.11"
	nextVersion = "0.12"
)

// checkReady validates an adapter's ready message and reports whether it uses the newer protocol
// version.
func checkReady(m message) (next bool, err error) {
	if m.Method != "ready" {
		return false, fmt.Errorf("expected ready message, got %s", m.Method)
	}
	var p struct {
		Version string `json:"version"`
	}
	if len(m.Params) > 0 {
		if err := json.Unmarshal(m.Params, &p); err != nil {
			return false, fmt.Errorf("the adapter's ready message is malformed: %w", err)
		}
	}
	switch p.Version {
	case apiVersion:
		return false, nil
	case nextVersion, "dev":
		return true, nil
	case "":
		return false, fmt.Errorf("adapter version mismatch: no protocol version was sent, expected %s or %s; update the coflux package", apiVersion, nextVersion)
	}
	return false, fmt.Errorf("adapter version mismatch: the adapter uses protocol version %s, but this node supports %s and %s; install a coflux package that uses a supported protocol version",
		p.Version, apiVersion, nextVersion)
}

func startError(s supervisor.ExitStatus, tail string) error {
	if s.Fenced {
		return supervisor.ErrExited
	}
	if strings.Contains(tail, "No module named coflux") {
		return errors.New("the coflux package is not installed in this Python environment")
	}
	if tail != "" {
		return fmt.Errorf("the executor exited before it was ready (%s): %s", s, tail)
	}
	return fmt.Errorf("the executor exited before it was ready (%s)", s)
}
