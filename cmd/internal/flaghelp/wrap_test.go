package flaghelp

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestProse(t *testing.T) {
	t.Parallel()
	const text = `
The mesh starts the workflow at each due time, once,
even if some machines fail. 'coflux schedules list' shows them.

  coflux schedules create nightly report --cron '0 2 * * *'
  read     view all runs, logs and settings in the mesh
  coflux-node --repo example1.repo     # a complete engine
`
	for width, want := range map[int]string{
		100: `The mesh starts the workflow at each due time, once, even if some machines fail.
'coflux schedules list' shows them.

  coflux schedules create nightly report --cron '0 2 * * *'
  read     view all runs, logs and settings in the mesh
  coflux-node --repo example1.repo     # a complete engine
`,
		40: `The mesh starts the workflow at each due
time, once, even if some machines fail.
'coflux schedules list' shows them.

  coflux schedules create nightly \
      report --cron '0 2 * * *'
  read     view all runs, logs and
           settings in the mesh
  # a complete engine
  coflux-node --repo example1.repo
`,
	} {
		if diff := cmp.Diff(want, Prose(text, width)); diff != "" {
			t.Errorf("%d columns: %s", width, diff)
		}
	}
}
