//go:build !linux

package journal

import "os"

func punchHole(*os.File, int64, int64) bool { return false }
