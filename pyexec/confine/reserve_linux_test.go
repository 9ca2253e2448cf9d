//go:build !portable

package confine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCacheOfZFSIsAvailable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "arcstats")
	text := "9 1 0x01 147 39984 1 2\nname   type data\nc_min   4    100\nc_max   4    9000\nsize   4    700\ndata_size   4    500\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	onMachine, inGroup := MemoryGauge{}.shrinkableCache(file), MemoryGauge{dir: "/limited"}.shrinkableCache(file)
	if without := (MemoryGauge{}).shrinkableCache(file + ".missing"); onMachine != 600 || inGroup != 0 || without != 0 {
		t.Errorf("%d bytes on the machine, %d in a cgroup, %d without ZFS", onMachine, inGroup, without)
	}
}
