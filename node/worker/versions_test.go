package worker

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestUnsupportedNodeVersions(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{
		"0.1.0":                        true,
		"0.5.0-dev+f643f01f":           true,
		state.BaselineRelease + "-dev": false,
		"0.100.0":                      false,
		"9.0.0":                        false,
		"custom":                       false,
	} {
		if got := isUnsupported(version); got != want {
			t.Errorf("isUnsupported(%q) = %v", version, got)
		}
	}
}

func TestRelayRefusesOlderWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		worker, _, relayErr := startRelay(t, nil)
		hello := helloFrom("worker-a")
		hello.Hello.Open.Schema = 6
		worker.Send(hello)
		frames, err := worker.Recv(t.Context())
		if err != nil || frames[0].Refused == nil || !strings.Contains(frames[0].Refused.Reason, "runs version 0.5.0") {
			t.Errorf("got %+v, %v", frames, err)
		}
		worker.Close()
		if <-relayErr == nil {
			t.Error("the relay reports no error")
		}
	})
}
