package daemon

import (
	"fmt"
	"io"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
)

const checkUpgradeHelp = `%s [the flags of the node]

Says what will happen when this version of the program opens the data of a node: whether old and new nodes can work side by side, what will be converted,
and what you have to do first. Use the new program with the flags, variables and file of the old node, which may be running. Nothing is changed.

The exit status is 0 if the upgrade needs nothing more, and 1 if you have to do something first.

`

func checkUpgradeMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	s := newSettings()
	err := s.parse(args, env)
	if err == nil && s.help {
		fmt.Fprintf(stdout, checkUpgradeHelp, program)
		return 0
	}
	if err == nil {
		err = s.check()
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	s.cfg.Secret, _ = env(keys.SecretVariable)
	u, err := node.CheckUpgrade(s.cfg)
	if err != nil {
		fmt.Fprintln(stderr, err)
		return exitFailed
	}
	printUpgrade(stdout, s, u)
	if u.Needs != nil {
		return exitFailed
	}
	return 0
}

func printUpgrade(out io.Writer, s *settings, u node.Upgrade) {
	format, how := "a build of December 2026 or later", "Old and new nodes work side by side: upgrade one machine after the other."
	if u.Former {
		format, how = "a build of November 2026", "Old and new nodes cannot talk to each other: stop all nodes, upgrade them, and start them again."
	}
	if u.Nodes < 2 {
		how = "The mesh has no other nodes: stop this one, upgrade it, and start it again."
	}
	fmt.Fprintf(out, "%s was written by %s. Version %s can open it.\n%s\n", s.cfg.DataDir, format, version.String(), how)
	if u.Converts {
		fmt.Fprintln(out, "The start converts the options of workflows. Runs, results, files and logs stay as they are.")
	}
	for _, notice := range s.deprecations {
		fmt.Fprintln(out, notice)
	}
	if u.Needs != nil {
		fmt.Fprintf(out, "To do first: %v\n", u.Needs)
	}
}
