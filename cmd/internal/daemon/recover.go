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
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/mesh/recovery"
)

const recoverHelp = `%s --data-dir DIRECTORY [--apply | --give-up]

For a mesh that lost the majority of its voting nodes for good. A node that is left holds the state, but may not decide
anything alone. This command makes it the first node of a successor: a new mesh that goes on with the same runs, results
and history.

  1. Stop the nodes that are left, and look at what each of them holds:
       coflux-node recover --data-dir DIRECTORY
  2. On the one with the newest last entry:
       coflux-node recover --data-dir DIRECTORY --apply
  3. Start it as always. New machines join it with --join. An old node joins after
       coflux-node recover --data-dir DIRECTORY --give-up
  4. Nothing starts yet. Look at 'coflux queue', cancel what must not run again, then:
       coflux resume

Only use it if the other nodes will never come back with their data: what they alone knew is lost.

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
	dir := node.Default().DataDir
	if v, ok := env(envName("data-dir")); ok && v != "" {
		dir = v
	}
	f := o.flags
	f.SortFlags = false
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.StringVar(&o.dir, "data-dir", dir, "the `DIRECTORY` of the stopped node")
	f.BoolVar(&o.apply, "apply", false, "make this node the first one of a successor; without it the command only shows what the node holds")
	f.BoolVar(&o.giveUp, "give-up", false, "give this node's copy of the state up, so that it can join a successor; its values, files and logs stay")
	f.BoolVar(&o.json, "json", false, "print one JSON document")
	f.BoolVarP(&o.help, "help", "h", false, "print this text")
	return o
}

func recoverMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	o := newRecoverOptions(env)
	err := o.flags.Parse(args)
	switch {
	case err != nil:
		err = fmt.Errorf("%w; --help explains the flags", err)
	case o.flags.NArg() > 0:
		err = fmt.Errorf("the argument %q is not expected; --help explains the command", o.flags.Arg(0))
	case o.apply && o.giveUp:
		err = errors.New("--apply and --give-up do not go together: one node begins the successor, the others give their state up")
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
		return fmt.Errorf("the node of %s is the only voter of its mesh and needs no recovery: start it", o.dir)
	}
	if answering := stopped.Answering(ctx); o.apply && len(answering) > 0 {
		return fmt.Errorf("the voting node %s still answers, so nothing was changed: its mesh may go on without this node. If it cannot, stop that node first, and recover the one that holds more", answering[0])
	}
	kept := ""
	if o.apply {
		if kept, err = stopped.Recover(); err != nil {
			return err
		}
	}
	if o.json {
		return json.NewEncoder(out).Encode(struct {
			*recovery.Offline
			Applied bool   `json:"applied"`
			Kept    string `json:"kept,omitempty"`
		}{stopped, o.apply, kept})
	}
	printOffline(out, o.dir, stopped)
	if o.apply {
		fmt.Fprintf(out, "\nThis node begins a successor now. Start it as always. It is paused: look at 'coflux queue', then run 'coflux resume'.\nThe old state is kept in %s.\n", kept)
		return nil
	}
	fmt.Fprintf(out, "\nNothing was changed. To go on from here: coflux-node recover --data-dir %s --apply\n", o.dir)
	return nil
}

func printOffline(out io.Writer, dir string, o *recovery.Offline) {
	at := time.UnixMilli(o.LastEntryAt)
	fmt.Fprintf(out, "Node:          %s in %s\n", o.NodeID, dir)
	fmt.Fprintf(out, "Last entry:    %d of term %d, %s\n", o.LastIndex, o.Term, at.Format("2006-01-02 15:04:05 MST"))
	fmt.Fprintf(out, "Holds:         %d runs, and %d archived ones; %d workspaces\n", o.Contents.Runs, o.Contents.PackedRuns, o.Contents.Workspaces)
	fmt.Fprintf(out, "Values, files: %d, of which %d have no copy here\n", o.Blobs, o.Missing)
	fmt.Fprintf(out, "Voting nodes:  %d\n", len(o.Voters))
	if o.Damage != "" {
		fmt.Fprintf(out, "\nMissing: what comes after the last entry cannot be read: %s\n", o.Damage)
	}
	for _, a := range o.Ahead {
		if a.NodeID == o.NodeID {
			fmt.Fprintf(out, "\nMissing: this node's own log went up to entry %d of term %d once.\n", a.LastIndex, a.Term)
			continue
		}
		fmt.Fprintf(out, "\nMissing: the node %s held entries up to %d of term %d. If its disk is left, recover that one instead.\n", a.NodeID, a.LastIndex, a.Term)
	}
	if o.Damage == "" && len(o.Ahead) == 0 {
		fmt.Fprintln(out, "\nNo other node was seen to hold more. What was acknowledged in the last second before this node lost the others may be missing.")
	}
}

func (o *recoverOptions) runGiveUp(out io.Writer) error {
	kept, err := consensus.GiveUp(o.dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	if o.json {
		return json.NewEncoder(out).Encode(map[string]string{"kept": kept})
	}
	fmt.Fprintf(out, "This node gave its copy of the state up and joins the mesh that --join names. The old state is kept in %s.\n", kept)
	return nil
}
