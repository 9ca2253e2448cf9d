//go:build !portable

package supervisor

import "testing"

// Each case is a series of samples of a disk with a reserve of 256 MiB. A task returns its sample, in MiB,
// after the disk has lost n times 10 MiB.
func TestFindFiller(t *testing.T) {
	type task func(n int64) fileSample
	type sizes = map[uint64]int64
	export := func(n int64) fileSample { return fileSample{sizes{1: 10 * n}, 10 * n, false} }
	smallFiles := func(n int64) fileSample { return fileSample{sizes{uint64(100 + n): 1}, 10 * n, false} }
	closedFiles := func(n int64) fileSample { return fileSample{sizes{4: 3}, 10 * n, false} }
	checkpoints := func(n int64) fileSample { return fileSample{sizes{uint64(100 + n): 1}, 50 * n, false} }
	database := func(n int64) fileSample { return fileSample{sizes{2: 5000}, 9000 + 10*n, true} }
	growingDatabase := func(n int64) fileSample { return fileSample{sizes{2: 5000 + 10*n}, 9000 + 50*n, true} }
	otherDisk := func(n int64) fileSample { return fileSample{sizes{3: n / 20}, 10 * n, true} }
	for name, c := range map[string]struct {
		tasks    []task // the first is the cause, unless wantFree is 0
		free     int64
		wantFree int64
	}{
		"one large file":                   {[]task{export, database, otherDisk}, 800, 350},
		"many small files":                 {[]task{smallFiles, database}, 800, 350},
		"files that are never seen open":   {[]task{closedFiles, database}, 800, 350},
		"another program":                  {[]task{database, otherDisk, checkpoints}, 800, 0},
		"a retry that keeps the last file": {[]task{export}, 350, 300},
		"a disk that is already low":       {[]task{export, database}, 200, 100},
		"an old database on a low disk":    {[]task{growingDatabase}, 200, 100},
		"a disk that is almost used up":    {[]task{export}, 10, 0},
	} {
		writers, stoppedAt := map[uint64]*diskWriter{}, int64(0)
		for n := int64(0); c.free-10*n > 0 && stoppedAt == 0; n++ {
			free := (c.free - 10*n) << 20
			for id, task := range c.tasks {
				s := task(n)
				s.stored <<= 20
				for inode := range s.sizes {
					s.sizes[inode] <<= 20
				}
				writers[uint64(id)] = writers[uint64(id)].update(s, 10<<20, free)
			}
			if victim, ok := findFiller(writers, 10<<20, free, 256<<20); ok {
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
