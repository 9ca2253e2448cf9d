//go:build darwin || (linux && portable)

package platform

import (
	"encoding/binary"
	"strings"
)

// Arguments returns the command line of a process, or nil if it has exited or belongs to another user.
func Arguments(pid int) []string {
	const countSize = 4
	block, err := processArguments(pid)
	if err != nil || len(block) < countSize {
		return nil
	}
	count := int(binary.NativeEndian.Uint32(block))
	_, afterProgram, _ := strings.Cut(string(block[countSize:]), "\x00")
	values := strings.Split(strings.TrimLeft(afterProgram, "\x00"), "\x00")
	if count == 0 || count > len(values) {
		return nil
	}
	return values[:count]
}
