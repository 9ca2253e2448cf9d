//go:build linux && portable

package platform

import (
	"bytes"
	"encoding/binary"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// This file answers the calls of system_darwin.go on Linux, with no more information than they give.

const awakeClock = unix.CLOCK_MONOTONIC

// procfs returns where the kernel's tables are. .ci/portable hides them from all other code.
var procfs = sync.OnceValue(func() string {
	const hidden = "/proc/.kernel/"
	if _, err := os.Stat(hidden); err == nil {
		return hidden
	}
	return "/proc/"
})

// BootID returns a value that differs after each start of the machine.
func BootID() (string, error) {
	id, err := os.ReadFile(procfs() + "sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id)), err
}

// TotalMemory returns the machine's memory in bytes.
func TotalMemory() (uint64, error) {
	var info unix.Sysinfo_t
	err := unix.Sysinfo(&info)
	return uint64(info.Totalram) * uint64(info.Unit), err
}

// Processes returns the process table.
func Processes() ([]Process, error) {
	entries, err := os.ReadDir(procfs())
	var processes []Process
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, err := os.ReadFile(procfs() + entry.Name() + "/stat")
		if err != nil {
			continue // it has been reaped
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		const firstField = 3 // as proc_pid_stat(5) numbers them
		number := func(field int) int64 {
			n, _ := strconv.ParseInt(fields[field-firstField], 10, 64) // the kernel writes numbers
			return n
		}
		processes = append(processes, Process{
			PID: pid, Parent: int(number(4)), Group: int(number(5)), Started: number(22),
			IsZombie: fields[0] == "Z" || fields[0] == "X", IsStopped: fields[0] == "T",
			Caught: uint32(number(34)), Ignored: uint32(number(33)),
		})
	}
	return processes, err
}

func processArguments(pid int) ([]byte, error) {
	arguments, err := os.ReadFile(procfs() + strconv.Itoa(pid) + "/cmdline")
	count := binary.NativeEndian.AppendUint32(nil, uint32(bytes.Count(arguments, []byte{0})))
	return slices.Concat(count, []byte("/program\x00\x00\x00"), arguments, []byte("NAME=value\x00")), err
}
