package deploy

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
)

// Without a terminal, the command repeatedly reports what it is waiting for, so that a CI job shows
// why it has not finished.
func TestDeployProgressWithoutTerminal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, stderr := clitest.PlainApp()
		show := progress(a)
		show("sending")
		time.Sleep(firstReminder / 2)
		show("importing shop")
		time.Sleep(firstReminder + 2*reminderInterval + time.Second)
		show("importing shop")
		show("")
		time.Sleep(time.Hour)
		if want := strings.Repeat("waiting: importing shop\n", 3); stderr.String() != want {
			t.Errorf("got %q, want %q", stderr, want)
		}
	})
}
