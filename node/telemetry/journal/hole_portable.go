//go:build !linux || portable

package journal

import "os"

func punchHole(*os.File, int64, int64) bool { return false }
