package machines

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/doctor"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const DoctorHelp = `The checks are quorum, nodes, modules, drains, network, disks, clocks, timezones, versions,
certificates, runs, triggers, backups, schedules, quotas, tokens and pools. Each finding comes with
a remedy. The exit status is 0 if the mesh is healthy, 1 if there are findings, and 3 if it has no
majority or no node responds. Notes point out possible problems, such as unknown outcomes, and
do not affect the exit status.

--wait is for rolling upgrades. It waits until the quorum, nodes and modules checks pass, so that it
is safe to restart the next node. It then exits with 0, and prints the other findings.

  coflux doctor
  coflux doctor --wait --timeout 10m
  coflux doctor --bundle support.tar.gz`

// DoctorOptions implements 'coflux doctor', which checks the health of the mesh.
type DoctorOptions struct {
	wait         bool
	timeout      human.DurationFlag
	maxBackupAge human.DurationFlag
	skip         []string
	bundle       string
}

func (o *DoctorOptions) AddFlags(f *pflag.FlagSet) {
	o.maxBackupAge = human.DurationFlag(health.DefaultMaxBackupAge)
	f.BoolVar(&o.wait, "wait", false, "wait until all nodes are online and serve their modules")
	f.Var(&o.timeout, "timeout", "with --wait, give up after this `DURATION`; by default, wait forever")
	f.StringSliceVar(&o.skip, "skip", nil, "do not run these `CHECKS`, such as backups,versions")
	f.Var(&o.maxBackupAge, "max-backup-age", "report a finding if the last backup is older than this `DURATION`")
	f.StringVar(&o.bundle, "bundle", "", "also write the versions, settings and recent logs of all nodes to this `FILE` (.tar.gz); requires the admin role")
}

func (o *DoctorOptions) Run(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	for _, name := range o.skip {
		if !slices.Contains(health.Names(), name) {
			return clierr.WithHint(fmt.Errorf("--skip: unknown check %q", name), "the checks are "+strings.Join(health.Names(), ", "))
		}
	}
	if o.timeout != 0 && !o.wait {
		return errors.New("--timeout requires --wait")
	}
	if _, err := os.Stat(filepath.Dir(o.bundle)); err != nil {
		return fmt.Errorf("--bundle: %w", err)
	}
	snapshot, report, err := o.check(ctx, a, c)
	if err != nil {
		return err
	}
	if err := printDoctorReport(a, report); err != nil {
		return err
	}
	if o.bundle != "" {
		missing, err := doctor.WriteBundle(ctx, c, o.bundle, version.String(), snapshot, report)
		if err != nil {
			return fmt.Errorf("failed to write the bundle: %w", err)
		}
		for _, reason := range missing {
			a.Logf("the bundle is missing the settings and log of %s", cli.Printable(reason))
		}
		a.Logf("Wrote %s. Credentials in common formats are masked, but error messages may contain sensitive data: review the bundle before you share it.", o.bundle)
	}
	switch {
	case !report.Quorum && health.BlockedByFullDisks(snapshot.Mesh):
		return clierr.WithHint(&client.Error{Status: http.StatusServiceUnavailable, Code: client.CodeNoQuorum, Message: "too few voters have free disk space"},
			"free space on the full disks")
	case !report.Quorum:
		return &client.Error{Status: http.StatusServiceUnavailable, Code: client.CodeNoQuorum, Message: "the mesh has no majority"}
	case o.wait && report.RestartBlocker() != "":
		return clierr.Failed(fmt.Errorf("timed out: %s", report.RestartBlocker()))
	case !o.wait && report.Failed():
		return clierr.Failed(errors.New("the mesh is not healthy"))
	case !o.wait && !report.Healthy:
		return clierr.Failed(errors.New("no problem was found, but some checks could not be run"))
	}
	return nil
}

// check runs the checks. With --wait, it repeats them until it is safe to restart another node or
// the timeout expires.
func (o *DoctorOptions) check(ctx context.Context, a *cli.App, c *client.Client) (health.Snapshot, health.Report, error) {
	deadline, lastPending := time.Now().Add(time.Duration(o.timeout)), ""
	for {
		snapshot, err := doctor.Gather(ctx, c, a.Now())
		var report health.Report
		var pending string
		if err != nil { // the snapshot is incomplete, so it cannot be checked
			pending = clierr.Message(err)
		} else {
			report = health.Check(snapshot, health.Options{Skip: o.skip, MaxBackupAge: time.Duration(o.maxBackupAge)})
			pending = report.RestartBlocker()
		}
		if !o.wait || pending == "" || err != nil && cli.ExitStatus(err) != cli.StatusNoResponse || o.timeout > 0 && time.Now().After(deadline) {
			return snapshot, report, err
		}
		if pending != lastPending {
			a.Logf("waiting: %s", cli.Printable(pending))
			lastPending = pending
		}
		if err := wait.Sleep(ctx, time.Second); err != nil {
			return snapshot, report, err
		}
	}
}

func printDoctorReport(a *cli.App, report health.Report) error {
	if a.JSON() {
		return a.PrintJSONValue(report)
	}
	for _, r := range report.Checks {
		status := r.Status
		if status == health.OK && len(r.Notes) > 0 {
			status = "note"
		}
		fmt.Fprintln(a.Stdout, strings.TrimRight(fmt.Sprintf("%-7s  %-12s  %s", status, r.Name, cli.Printable(r.Summary)), " "))
		for _, f := range r.Findings {
			fmt.Fprintf(a.Stdout, "         %s\n           remedy: %s\n", cli.Printable(f.Problem), cli.Printable(f.Remedy))
		}
		for _, f := range r.Notes {
			fmt.Fprintf(a.Stdout, "         note: %s\n           remedy: %s\n", cli.Printable(f.Problem), cli.Printable(f.Remedy))
		}
	}
	return nil
}
