package platform

import "golang.org/x/sys/unix"

const awakeClock = unix.CLOCK_UPTIME_RAW

// The values of p_stat in <sys/proc.h>.
const stateStopped, stateZombie = 4, 5

// MaxrssUnit is the unit of Rusage.Maxrss, in bytes.
const MaxrssUnit = 1

// Nice returns the nice value of this process.
func Nice() (int, error) { return unix.Getpriority(unix.PRIO_PROCESS, 0) }

// BootID returns a value that differs after each start of the machine.
func BootID() (string, error) { return unix.Sysctl("kern.bootsessionuuid") }

// TotalMemory returns the machine's memory in bytes.
func TotalMemory() (uint64, error) { return unix.SysctlUint64("hw.memsize") }

// Processes returns the process table.
func Processes() ([]Process, error) {
	rows, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	processes := make([]Process, len(rows))
	for i, row := range rows {
		processes[i] = Process{
			PID: int(row.Proc.P_pid), Parent: int(row.Eproc.Ppid), Group: int(row.Eproc.Pgid),
			Started:  row.Proc.P_starttime.Nano(),
			IsZombie: row.Proc.P_stat == stateZombie, IsStopped: row.Proc.P_stat == stateStopped,
			Caught: row.Proc.P_sigcatch, Ignored: row.Proc.P_sigignore,
		}
	}
	return processes, err
}

// processArguments returns argc as 32 bits, the program's path, padding, the arguments and the
// environment. Each string ends with a zero byte.
func processArguments(pid int) ([]byte, error) { return unix.SysctlRaw("kern.procargs2", pid) }
