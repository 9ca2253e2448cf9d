//go:build !linux || portable

package pool

import (
	"errors"
	"os/exec"
)

func useOwnProcessGroup(*exec.Cmd) {}

func newProcess(*File) (driver, error) {
	return nil, errors.New("the driver process requires Linux, as workers do")
}
