// Command coflux-checker checks recorded histories for violations of the mesh's invariants.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/spf13/pflag"
)

const usage = `Usage: coflux-checker DIR|FILE...

Reads histories (JSON lines; all *.jsonl files under a directory) and prints whether each invariant
holds. All inputs together form one history. The format is described in the documentation of package
cmd/internal/dev/checker.

Exit status: 0 all invariants that could be checked hold, 1 an invariant was violated, 2 usage error
or no readable history.

`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	flags := pflag.NewFlagSet("coflux-checker", pflag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprint(stderr, usage) }
	err := flags.Parse(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "coflux-checker: %v\n", err)
		return 2
	case flags.NArg() == 0:
		flags.Usage()
		return 2
	}
	history, err := checker.Load(flags.Args()...)
	if err != nil {
		fmt.Fprintf(stderr, "coflux-checker: %v\n", err)
		return 2
	}
	return print(stdout, checker.Check(history))
}

// print writes the table of verdicts and returns the exit status.
func print(w io.Writer, verdicts []checker.Verdict) int {
	status := 0
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, v := range verdicts {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d facts\n", v.Invariant, v.Description, v.Status, v.Checked)
	}
	table.Flush()
	for _, v := range verdicts {
		for _, p := range v.Problems {
			fmt.Fprintf(w, "\n%s: %s", v.Invariant, p)
		}
		if more := v.Found - len(v.Problems); more > 0 {
			fmt.Fprintf(w, "\n%s: and %d more", v.Invariant, more)
		}
		if v.Status == checker.Violated {
			fmt.Fprintln(w)
			status = 1
		}
	}
	return status
}
