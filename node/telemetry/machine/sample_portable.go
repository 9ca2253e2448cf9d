//go:build !linux || portable

package machine

import "errors"

func readSample() (sample, error) { return sample{}, errors.ErrUnsupported }
