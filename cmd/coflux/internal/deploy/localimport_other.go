//go:build !linux && !darwin

package deploy

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
)

func importLocally(context.Context, deploy.LocalImport) (json.RawMessage, error) {
	return nil, errors.New(
		"--dry-run imports the code on this machine, which must run Linux or macOS. On Windows, use WSL",
	)
}
