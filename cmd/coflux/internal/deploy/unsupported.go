//go:build !linux && !darwin

package deploy

import (
	"context"
	"errors"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
)

const canRunNodes = false

func (*editionPreview) addFunctions(context.Context, *cli.App, string, string, []string) error {
	return errors.New("importing the modules requires Linux, macOS or WSL")
}
