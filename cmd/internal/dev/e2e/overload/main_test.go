//go:build e2e

package overload

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestMain(m *testing.M) { e2e.MainInSandbox(m) }
