//go:build !portable

package machine

import "testing"

// The kernel reports the values that New expects.
func TestReadSampleOnHost(t *testing.T) {
	t.Parallel()
	got, err := readSample()
	if err != nil || got.memTotal <= 0 || got.memUsed <= 0 || got.memUsed > got.memTotal || got.cpuBusy <= 0 || got.cpuBusy >= got.cpuTotal {
		t.Errorf("%+v, %v", got, err)
	}
}
