package state

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

// ShowHistory shows the size of the archive, the retention settings and the disk usage.
func ShowHistory(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	doc, err := c.History(ctx)
	if err != nil {
		return fmt.Errorf("failed to get history: %w", err)
	}
	var usage *client.DiskUsage
	if !doc.Stale { // only the leader measures it
		usage = diskUsage(ctx, a, c)
	}
	if a.JSON() && usage != nil {
		return a.PrintJSONValue(struct {
			client.History
			Disk *client.DiskUsage `json:"disk"`
		}{doc.Value, usage})
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	rows := [][]string{{"Workspace", "Archived runs", "Files", "Size", "Oldest", "Removed", "Kept for", "At most"}}
	records := slices.SortedFunc(maps.Values(doc.Value.Workspaces), func(x, y *client.WorkspaceRecord) int { return strings.Compare(x.Name, y.Name) })
	for _, w := range records {
		oldest := "-"
		if w.Oldest != nil {
			oldest = human.FormatTime(*w.Oldest)
		}
		keptFor := durations.Format(w.KeepMs)
		if w.KeepValuesMs > 0 {
			keptFor += ", values " + durations.Format(w.KeepValuesMs)
		}
		rows = append(rows, []string{w.Name, strconv.Itoa(w.Runs), strconv.Itoa(w.Packs), bytesize.Format(float64(w.Bytes)), oldest, strconv.Itoa(w.Removed),
			keptFor, fmt.Sprintf("%d runs, %s", w.KeepRuns, bytesize.Format(float64(w.KeepBytes)))})
		for _, name := range slices.Sorted(maps.Keys(w.Workflows)) {
			age, maxRuns := "", ""
			if k := w.Workflows[name].KeepMs; k != nil {
				maxRuns = "no limit"
				age = durations.Format(*k)
			}
			if k := w.Workflows[name].KeepValuesMs; k != nil {
				values := "as long as runs"
				if *k > 0 {
					values = durations.Format(*k)
				}
				age = strings.TrimPrefix(age+", values "+values, ", ")
			}
			if k := w.Workflows[name].KeepRuns; k != nil {
				maxRuns = fmt.Sprintf("%d runs", *k)
			}
			rows = append(rows, []string{"  " + name, "", "", "", "", "", age, maxRuns})
		}
	}
	if err := a.Table(rows); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Stdout, "Finished runs are moved from memory to the archive after %s.\n", durations.Format(doc.Value.ArchiveAfterMs))
	if err != nil || usage == nil {
		return err
	}
	return printDiskUsage(a, usage)
}

// HistorySetOptions implements 'coflux history set', which changes the retention settings.
type HistorySetOptions struct {
	archiveAfter, keep, keepBytes string
	keepDisk, keepValues          string
	yes, dryRun, clear            bool
	keepRuns                      int64
	mesh                          bool
	workflow                      string
	flags                         *pflag.FlagSet
}

func (o *HistorySetOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.archiveAfter, "archive-after", "", "archive finished runs after `TIME` (30s, 5m, 1h); this always applies to the whole mesh")
	f.StringVar(&o.keep, "keep", "", "remove runs `TIME` after they finish (36h, 90d); at least a day")
	f.Int64Var(&o.keepRuns, "keep-runs", 0, "keep the newest `N` runs")
	f.StringVar(&o.keepBytes, "keep-bytes", "", "keep the newest runs, up to `SIZE` (500M, 20G) of archived records; larger values, files and logs do not count: see --keep-disk")
	f.StringVar(&o.keepDisk, "keep-disk", "", "limit the values, files, assets, logs and records of finished runs to `SIZE` (50G), or off; this always applies to the whole mesh")
	f.StringVar(&o.keepValues, "keep-values", "", "remove large values, files and assets `TIME` after their runs finish (12h, 7d), or off")
	f.BoolVar(&o.dryRun, "dry-run", false, "show what the change would remove, and change nothing")
	f.BoolVar(&o.clear, "clear", false,
		"remove the limits of the workspace, of --workflow or of --mesh, except --keep-disk")
	f.BoolVarP(
		&o.yes,
		"yes",
		"y",
		false,
		"do not prompt if the change removes runs or values now, or names an unknown workflow",
	)
	f.BoolVar(&o.mesh, "mesh", false, "apply to all workspaces that do not have their own setting, instead of to one workspace")
	f.StringVar(&o.workflow, "workflow", "", "apply --keep, --keep-runs and --keep-values to the workflow `MODULE/TARGET` only")
}

func (o *HistorySetOptions) Run(ctx context.Context, a *cli.App, _ []string) error {
	change, err := o.change()
	if err != nil {
		return err
	}
	c, err := a.Client()
	if err != nil {
		return err
	}
	if !o.mesh && (limitsRecords(change) || change.KeepValuesMs != nil) {
		if c, change.Workspace, err = a.Workspace(ctx); err != nil {
			return err
		}
	}
	if o.workflow != "" {
		module, target, _ := strings.Cut(o.workflow, "/")
		doc, err := c.Manifests(ctx, change.Workspace)
		if _, exists := doc.Value[module][target]; err == nil && !exists {
			a.Logf("warning: no current workflow is named %s: the setting applies only to runs with exactly this MODULE/TARGET", o.workflow)
			if !o.yes && !o.dryRun {
				if err := a.ConfirmAction("set it anyway"); err != nil {
					return err
				}
			}
		}
	}
	result := map[string]any{"changed": !o.dryRun}
	if isLimit(change.KeepDisk) || isLimit(change.KeepValuesMs) || o.dryRun || (limitsRecords(change) && !o.yes) {
		if result["removes"], err = o.preview(ctx, a, c, change); err != nil {
			return err
		}
	}
	if o.dryRun {
		return a.Report(result, "Nothing was changed.\n")
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.SetHistory(ctx, change); err != nil {
		return err
	}
	return a.Report(result, "History settings changed.\n")
}

func isLimit(setting *int64) bool { return setting != nil && *setting > 0 }

// limitsRecords reports whether a change affects the limits on the age, number or size of runs.
func limitsRecords(h client.HistoryChange) bool {
	return h.KeepMs != nil || h.KeepRuns != nil || h.KeepBytes != nil || h.Clear
}

// preview shows what a change removes, and asks for confirmation.
func (o *HistorySetOptions) preview(ctx context.Context, a *cli.App, c *client.Client, change client.HistoryChange) (client.RetentionPreview, error) {
	p, err := c.PreviewHistory(ctx, change)
	if err != nil {
		return p, err
	}
	removes := p.ExpiredRuns+p.DeletedRuns > 0
	if p.OpenFailures == nil && limitsRecords(change) {
		a.Logf("warning: the leader's version cannot count the runs that this change deletes")
		removes = true
	} else {
		printRetentionPreview(a, p)
	}
	if !removes || o.yes || o.dryRun {
		return p, nil
	}
	return p, a.ConfirmAction("remove this permanently")
}

// minKeepDisk catches a size without its unit, which would delete every run.
const minKeepDisk = 1 << 20

// limit returns the value of a flag that accepts "off" as 0, or nil if the flag is not set.
func (o *HistorySetOptions) limit(name string, parse func(string) (int64, error), minimum int64, minimumText string) (*int64, error) {
	f := o.flags.Lookup(name)
	if !f.Changed {
		return nil, nil
	}
	if strings.EqualFold(f.Value.String(), "off") {
		return new(int64), nil
	}
	value, err := parse(f.Value.String())
	if err != nil {
		return nil, fmt.Errorf("--%s: %w; use off for no limit", name, err)
	}
	if value < minimum {
		return nil, fmt.Errorf("--%s must be at least %s, or off for no limit", name, minimumText)
	}
	return &value, nil
}

// change returns the change that the flags specify.
func (o *HistorySetOptions) change() (h client.HistoryChange, err error) {
	if o.mesh && o.workflow != "" {
		return h, errors.New("--mesh and --workflow are mutually exclusive: use only one of them")
	}
	h.Workflow = o.workflow
	h.Clear = o.clear
	for name, field := range map[string]**int64{"archive-after": &h.ArchiveAfterMs, "keep": &h.KeepMs} {
		if o.flags.Changed(name) {
			ms, err := human.ParseDuration(o.flags.Lookup(name).Value.String())
			if err != nil {
				return h, fmt.Errorf("--%s: %w", name, err)
			}
			*field = &ms
		}
	}
	if o.flags.Changed("keep-runs") {
		h.KeepRuns = &o.keepRuns
	}
	if o.flags.Changed("keep-bytes") {
		bytes, err := bytesize.ParseBinary(o.keepBytes)
		if err != nil {
			return h, fmt.Errorf("--keep-bytes: %w", err)
		}
		h.KeepBytes = &bytes
	}
	if h.KeepDisk, err = o.limit("keep-disk", bytesize.ParseBinary, minKeepDisk, "1M"); err != nil {
		return h, err
	}
	if h.KeepValuesMs, err = o.limit("keep-values", human.ParseDuration, 1000, "1s"); err != nil {
		return h, err
	}
	switch {
	case h.KeepDisk != nil && o.workflow != "":
		return h, errors.New("--keep-disk applies to the whole mesh: for one workflow, use --keep-values")
	case h.ArchiveAfterMs == nil && h.KeepDisk == nil && h.KeepValuesMs == nil && !limitsRecords(h):
		return h, errors.New("nothing to change: pass --keep-disk, --keep-values, --keep, --keep-runs, --keep-bytes or --archive-after")
	}
	return h, nil
}
