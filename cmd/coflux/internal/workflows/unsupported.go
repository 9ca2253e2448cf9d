//go:build !linux && !darwin

package workflows

import "github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"

type (
	ManifestsDiscoverOptions struct{ cli.UnsupportedOptions }
	ManifestsRegisterOptions struct{ cli.UnsupportedOptions }
)
