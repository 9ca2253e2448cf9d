package workdir

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func TestLeftoverFileScanIsBounded(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	dir := t.TempDir()
	for i := range maxScanned + 1 {
		touch(t, filepath.Join(dir, strconv.Itoa(i)))
	}
	leftover := FindLeftovers(dir, map[string]bool{})
	if !leftover.truncated || !strings.HasPrefix(leftover.String(), "more than ") {
		t.Errorf("%s", leftover)
	}
}
