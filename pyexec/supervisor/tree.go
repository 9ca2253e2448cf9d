package supervisor

import (
	"os"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// tick is the unit of processor time in /proc, in microseconds. It is the same on all processors that Linux supports today.
const tick = 10_000

// maxTree is how many processes of an executor are looked at.
const maxTree = 4096

// readTree reads from /proc what a process and its living descendants have used. base is the memory that the process had from its fork server. With
// together, the memory of several processes is added up, which takes some milliseconds for each gigabyte.
//
// The figures of a process include those of the children that it has waited for. So parents are read first: a child that ends meanwhile is missed, and
// not counted twice. What cannot be read, because it is gone or belongs to another user, counts as nothing.
func readTree(root int, base int64, together bool) (u Usage) {
	type process struct{ dir, parentSize string }
	open, apart := []process{{dir: procDir(root)}}, []string{}
	for i := 0; i < min(len(open), maxTree); i++ {
		dir := open[i].dir
		stat := statFields(dir)
		if len(stat) < 22 {
			continue
		}
		for _, field := range stat[11:15] { // in user mode and in the kernel, of itself and of its children
			ticks, _ := strconv.ParseInt(field, 10, 64)
			u.CPU += ticks * tick
		}
		io := confine.Figures(dir + "io")
		u.Read, u.Written = u.Read+io["rchar"], u.Written+io["wchar"]
		status := confine.Figures(dir + "status")
		u.Sampled = max(u.Sampled, status["RssAnon"]-base)
		u.Resident, u.Shared = max(u.Resident, status["VmHWM"]), max(u.Shared, base+status["RssFile"])
		size := stat[20] + " " + stat[21]
		if size != open[i].parentSize { // between vfork and exec, a child has the very memory of its parent
			apart = append(apart, dir)
		}
		for _, pid := range childrenIn(dir) {
			open = append(open, process{procDir(pid), size})
		}
	}
	if together && len(apart) > 1 {
		sum := -base
		for _, dir := range apart {
			shares := confine.Figures(dir + "smaps_rollup") // a page that several processes have counts in part for each
			sum += shares["Pss_Anon"] + shares["Pss_Shmem"]
		}
		u.Sampled = max(u.Sampled, sum)
	}
	return u
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/" }

// statFields are those of a process after its name, which may have spaces.
func statFields(dir string) []string {
	b, _ := os.ReadFile(dir + "stat")
	text := string(b)
	return strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
}
