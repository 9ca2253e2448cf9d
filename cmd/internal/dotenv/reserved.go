package dotenv

import "regexp"

var reserved = regexp.MustCompile(`^(COFLUX_|PYTHON|LD_|LC_)|^(LANG|PATH|TMPDIR|VIRTUAL_ENV|CUDA_VISIBLE_DEVICES)$`)

// IsReserved reports whether a variable configures the client or a node's Python, so that a workspace
// cannot have it (checkEnvVar in package scheduler).
func IsReserved(name string) bool { return reserved.MatchString(name) }
