package supervisor

import "testing"

// Each case is a series of samples, in MiB, of a disk with a threshold of 288 MiB. A function returns
// the open files and the written bytes of a task after n steps of 10 MiB.
func TestFindFiller(t *testing.T) {
	type task func(n int64) (sizes map[uint64]int64, written int64)
	export := func(n int64) (map[uint64]int64, int64) { return map[uint64]int64{1: 10 * n}, 10 * n }
	smallFiles := func(n int64) (map[uint64]int64, int64) { return map[uint64]int64{uint64(100 + n): 1}, 10 * n }
	database := func(n int64) (map[uint64]int64, int64) { return map[uint64]int64{2: 5000}, 9000 + 50*n }
	otherDisk := func(n int64) (map[uint64]int64, int64) { return map[uint64]int64{3: n / 20}, 100 * n }
	for name, c := range map[string]struct {
		tasks    []task // the first is the cause, unless wantFree is 0
		free     int64
		wantFree int64
	}{
		"one large file":                {[]task{export, database, otherDisk}, 800, 280},
		"many small files":              {[]task{smallFiles, database}, 800, 280},
		"another program":               {[]task{database, otherDisk}, 800, 0},
		"a disk that is already low":    {[]task{export, database}, 200, 100},
		"a disk that is almost used up": {[]task{export}, 10, 0},
	} {
		writers, stoppedAt := map[uint64]*diskWriter{}, int64(0)
		for n := int64(0); c.free-10*n > 0 && stoppedAt == 0; n++ {
			free := (c.free - 10*n) << 20
			for id, task := range c.tasks {
				sizes, written := task(n)
				for inode := range sizes {
					sizes[inode] <<= 20
				}
				writers[uint64(id)] = writers[uint64(id)].update(fileSample{sizes, written << 20}, free)
			}
			if victim, ok := findFiller(writers, 10<<20, free, 288<<20); ok {
				if stoppedAt = free >> 20; victim != 0 {
					t.Errorf("%s: task %d was stopped", name, victim)
				}
			}
		}
		if stoppedAt != c.wantFree {
			t.Errorf("%s: a task was stopped with %d MiB free, want %d", name, stoppedAt, c.wantFree)
		}
	}
}
