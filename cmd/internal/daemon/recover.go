package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/flaghelp"
	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/recovery"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

const recoverHelp = `%s --data-dir DIRECTORY [--apply | --give-up]

Recovers a mesh that has permanently lost a majority of its voting nodes. A surviving node holds the
state, but cannot form a quorum alone. This command makes it the first node of a successor: a new
mesh that continues with the same runs, results and history.

  1. Stop the surviving nodes, and inspect the state of each one:
       coflux-node recover --data-dir DIRECTORY
  2. On the node with the most recent log entry:
       coflux-node recover --data-dir DIRECTORY --apply
  3. Start that node as usual. New machines join it with --join. An old node can join after
       coflux-node recover --data-dir DIRECTORY --give-up
  4. Nothing starts yet. Check 'coflux queue', cancel anything that must not run again, then:
       coflux resume

Use this command only if the other nodes will never come back with their data: anything that only
they held is lost.

`

// recoverOptions holds the flags of the recover command.
type recoverOptions struct {
	dir                 string
	apply, giveUp, json bool
	help                bool
	flags               *pflag.FlagSet
}

func newRecoverOptions(env func(string) (string, bool)) *recoverOptions {
	o := &recoverOptions{flags: pflag.NewFlagSet("recover", pflag.ContinueOnError)}
	dir := config.Default().DataDir
	if v, ok := env(envName("data-dir")); ok && v != "" {
		dir = v
	}
	f := o.flags
	f.SortFlags = false
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.StringVar(&o.dir, "data-dir", dir, "the `DIRECTORY` of the stopped node")
	f.BoolVar(&o.apply, "apply", false, "make this node the first node of a successor mesh; without this flag, the command only shows the node's state")
	f.BoolVar(&o.giveUp, "give-up", false, "give up this node's copy of the state, so that it can join a successor mesh; its values, files and logs are kept")
	f.BoolVar(&o.json, "json", false, "print the output as JSON")
	f.BoolVarP(&o.help, "help", "h", false, "print this help")
	return o
}

func recoverMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	o := newRecoverOptions(env)
	err := o.flags.Parse(args)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; see --help for usage", err)
	case o.flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q; see --help for usage", o.flags.Arg(0))
	case o.apply && o.giveUp:
		err = errors.New("--apply and --give-up cannot be used together: one node starts the successor mesh, and the others give up their state")
	case o.help:
		flaghelp.Print(stdout, fmt.Sprintf(recoverHelp, program), o.flags)
		return 0
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	if o.giveUp {
		err = o.runGiveUp(stdout)
	} else {
		err = o.run(context.Background(), stdout)
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	return 0
}

func (o *recoverOptions) run(ctx context.Context, out io.Writer) error {
	stopped, err := recovery.Open(ctx, o.dir)
	if err != nil {
		return err
	}
	defer stopped.Close()
	if o.apply && stopped.Healthy() {
		return fmt.Errorf("the node in %s is the only voter of its mesh and needs no recovery: start it", o.dir)
	}
	if responding := stopped.RespondingVoters(ctx); o.apply && len(responding) > 0 {
		return fmt.Errorf("voting node %s is still responding, so nothing was changed: its mesh may be able to continue without this node. If it cannot, stop that node first, and recover the one with the more recent log", responding[0])
	}
	oldStatePath := ""
	if o.apply {
		if oldStatePath, err = stopped.Recover(); err != nil {
			return err
		}
	}
	if o.json {
		return json.NewEncoder(out).Encode(struct {
			*recovery.Offline
			Applied bool   `json:"applied"`
			Kept    string `json:"kept,omitempty"`
		}{stopped, o.apply, oldStatePath})
	}
	printOffline(out, o.dir, stopped)
	if o.apply {
		fmt.Fprintf(out, "\nThis node is now the first node of a successor mesh. Start it as usual. It is paused: check 'coflux queue', then run 'coflux resume'.\nThe old state is kept in %s.\n", oldStatePath)
		return nil
	}
	fmt.Fprintf(out, "\nNothing was changed. To recover from this node: coflux-node recover --data-dir %s --apply\n", o.dir)
	return nil
}

func printOffline(out io.Writer, dir string, o *recovery.Offline) {
	at := time.UnixMilli(o.LastEntryAt)
	fmt.Fprintf(out, "Node:          %s in %s\n", o.NodeID, dir)
	fmt.Fprintf(out, "Last entry:    %d of term %d, %s\n", o.LastIndex, o.Term, at.Format("2006-01-02 15:04:05 MST"))
	fmt.Fprintf(out, "Contents:      %d runs, and %d archived; %d workspaces\n", o.Contents.Runs, o.Contents.PackedRuns, o.Contents.Workspaces)
	fmt.Fprintf(out, "Values, files: %d, of which %d have no local copy\n", o.Blobs, o.Missing)
	fmt.Fprintf(out, "Voting nodes:  %d\n", len(o.Voters))
	if o.Damage != "" {
		fmt.Fprintf(out, "\nMissing: the data after the last entry cannot be read: %s\n", o.Damage)
	}
	for _, a := range o.Ahead {
		if a.NodeID == o.NodeID {
			fmt.Fprintf(out, "\nMissing: this node's own log previously reached entry %d of term %d.\n", a.LastIndex, a.Term)
			continue
		}
		fmt.Fprintf(out, "\nMissing: node %s held entries up to %d of term %d. If its disk survived, recover that node instead.\n", a.NodeID, a.LastIndex, a.Term)
	}
	if o.Damage == "" && len(o.Ahead) == 0 {
		fmt.Fprintln(out, "\nNo other node is known to have newer entries. But everything that the mesh has done since this node's last entry is missing, including any work while this node was stopped or out of contact.")
	}
	if summary := health.SummarizeOnceGaps(o.OnceGaps); summary != "" {
		fmt.Fprint(out, "\n", summary)
	}
}

func (o *recoverOptions) runGiveUp(out io.Writer) error {
	oldStatePath, err := consensus.DetachNode(o.dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	if o.json {
		return json.NewEncoder(out).Encode(map[string]string{"kept": oldStatePath})
	}
	fmt.Fprintf(out, "This node has given up its copy of the state and will join the mesh specified by --join. The old state is kept in %s.\n", oldStatePath)
	return nil
}
