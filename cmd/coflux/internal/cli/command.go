package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
)

// Command is an entry in the command table.
type Command struct {
	Name         string // space-separated words
	Args         string // arguments, as shown in the usage
	Short        string // one-line description
	Long         string // long description, or empty
	Min, Max     int    // number of arguments; Max < 0 = any
	Hidden       bool
	RawArgs      bool // the command parses its own flags and arguments
	HasListAlias bool // 'NOUN list' is an alias
	Offline      bool // contacts no mesh, so errors in the configuration file are ignored

	// Exactly one of Run and Make is set.
	Run  RunFunc        // a command without flags
	Make func() Options // a command with flags
}

// Options returns a new instance of the command's flags and implementation.
func (c *Command) Options() Options {
	if c.Run != nil {
		return c.Run
	}
	return c.Make()
}

func (c *Command) CheckArgs(n int) error {
	switch words := strings.Fields(c.Args); {
	case n < c.Min:
		return &UsageError{c, words[n] + " is missing"}
	case c.Max == 0 && n > 0:
		return &UsageError{c, fmt.Sprintf("'coflux %s' takes no arguments", c.Name)}
	case c.Max > 0 && n > c.Max:
		return &UsageError{c, fmt.Sprintf("'coflux %s' takes %s, not %d", c.Name, human.Count(c.Max, "argument"), n)}
	}
	return nil
}

func NewFlagSet(name string) *pflag.FlagSet {
	f := pflag.NewFlagSet(name, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.Usage = func() {}
	f.SortFlags = false
	return f
}
