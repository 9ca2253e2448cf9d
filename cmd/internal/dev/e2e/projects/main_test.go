//go:build e2e

package projects

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
