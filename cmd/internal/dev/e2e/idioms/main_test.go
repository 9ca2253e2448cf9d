//go:build e2e

package idioms

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
