package machines

import (
	"context"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const ResumeHelp = `A mesh that was recovered from one of its nodes, or restored from a backup, is paused: runs can be
submitted and read, but nothing starts, because work from the old mesh would run again. Check
'coflux queue', cancel anything that must not run, and then resume.

Calls with once= in the old runs stay held until you have checked their keys: see
'coflux once missing'. Use --hold-new-keys if senders, triggers or schedules may repeat earlier work.`

// ResumeOptions implements 'coflux resume'.
type ResumeOptions struct{ holdNewKeys bool }

func (o *ResumeOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.holdNewKeys, "hold-new-keys", false, "also hold the once= calls of new runs, until 'coflux once release --all'")
}

func (o *ResumeOptions) Run(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	if err := c.Resume(ctx, o.holdNewKeys); err != nil {
		return fmt.Errorf("failed to resume: %w", err)
	}
	doc, _ := c.OnceGaps(ctx, health.OnceGapRuns) // the mesh has resumed either way
	if a.JSON() {
		return a.PrintJSONValue(struct {
			Paused   bool             `json:"paused"`
			OnceGaps []client.OnceGap `json:"onceGaps,omitempty"`
		}{false, doc.Value.Gaps})
	}
	fmt.Fprint(a.Stdout, "Resumed: queued work starts now.\n", health.SummarizeOnceGaps(doc.Value.Gaps))
	return nil
}
