//go:build !portable

package supervisor

import (
	"os"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// tick is the unit of CPU time in /proc, in microseconds. It is the same on all architectures that
// Linux supports today.
const tick = 10_000

// readTree reads the usage of a process and its live descendants from /proc. base is the memory
// that the process inherited from its fork server. If sumMemory is set, the memory of multiple
// processes is added up, which takes a few milliseconds per gigabyte. exitedFaults counts the page
// faults of descendants that have been waited for or are zombies, so it grows when a descendant
// exits.
//
// A process's counters include those of the children it has waited for. Parents are therefore read
// first, so a child that exits in the meantime is missed rather than counted twice. A process that
// cannot be read, because it has exited or belongs to another user, counts as zero.
func readTree(root int, base int64, sumMemory bool) (u Usage, exitedFaults int64) {
	type process struct{ dir, parentSize string }
	queue, distinct := []process{{dir: procDir(root)}}, []string{}
	for i := 0; i < min(len(queue), maxTreeSize); i++ {
		dir := queue[i].dir
		stat := statFields(dir)
		if len(stat) < 22 {
			continue
		}
		for _, field := range stat[11:15] { // user and system time, its own and its children's
			ticks, _ := strconv.ParseInt(field, 10, 64)
			u.CPU += ticks * tick
		}
		faults, _ := strconv.ParseInt(stat[8], 10, 64)
		if exitedFaults += faults; stat[0] == "Z" && i > 0 {
			faults, _ = strconv.ParseInt(stat[7], 10, 64)
			exitedFaults += faults
		}
		io := readOwnerStats(dir + "io")
		u.Read, u.Written = u.Read+io["rchar"], u.Written+io["wchar"]
		status := confine.ReadStats(dir + "status")
		u.Sampled = max(u.Sampled, status["RssAnon"]-base)
		u.Resident, u.Shared = max(u.Resident, status["VmHWM"]), max(u.Shared, base+status["RssFile"])
		size := stat[20] + " " + stat[21]
		if size != queue[i].parentSize { // between vfork and exec, a child shares its parent's memory
			distinct = append(distinct, dir)
		}
		for _, pid := range childrenIn(dir) {
			queue = append(queue, process{procDir(pid), size})
		}
	}
	if sumMemory && len(distinct) > 1 {
		sum := -base
		for _, dir := range distinct {
			rollup := confine.ReadStats(dir + "smaps_rollup") // shared pages count proportionally for each process
			sum += rollup["Pss_Anon"] + rollup["Pss_Shmem"]
		}
		u.Sampled = max(u.Sampled, sum)
	}
	return u, exitedFaults
}

// readOwnerStats is confine.ReadStats for a file that only the user of its process may read.
func readOwnerStats(file string) (stats map[string]int64) {
	_ = confine.AsOwner(file, func() error { // a process that cannot be read counts as zero
		stats = confine.ReadStats(file)
		return nil
	})
	return stats
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/" }

// statFields returns the fields of a process's stat file that follow its name, which may contain
// spaces.
func statFields(dir string) []string {
	b, _ := os.ReadFile(dir + "stat")
	text := string(b)
	return strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
}

// threadsOf returns the IDs of the threads of a process.
func threadsOf(pid int) (tids []int) {
	entries, _ := os.ReadDir(procDir(pid) + "task") // empty if it has been reaped
	for _, e := range entries {
		if tid, err := strconv.Atoi(e.Name()); err == nil {
			tids = append(tids, tid)
		}
	}
	return tids
}

// threadState returns the letter that /proc shows for the state of a thread, or "" if it is gone.
func threadState(tid int) string {
	if stat := statFields(procDir(tid) + "task/" + strconv.Itoa(tid) + "/"); len(stat) > 0 {
		return stat[0]
	}
	return ""
}

func rawCommandLine(pid int) []byte {
	command, _ := os.ReadFile(procDir(pid) + "cmdline") // empty if it has exited
	return command
}
