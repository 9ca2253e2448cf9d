//go:build !linux || portable

package machine

import "errors"

func readCPU() (sample, error) { return sample{}, errors.ErrUnsupported }

func readSample() (sample, error) { return sample{}, errors.ErrUnsupported }
