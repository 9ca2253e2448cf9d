package workflows

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// RefreshFlags holds --refresh and --refresh-task.
type RefreshFlags struct {
	all   bool
	tasks []string
	flags *pflag.FlagSet
}

func (o *RefreshFlags) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.BoolVar(&o.all, "refresh", false, "ignore all cached results, and replace them with new ones")
	f.StringSliceVar(&o.tasks, "refresh-task", nil, "like --refresh, but only for `TASK` (NAME or MODULE/NAME) and the cached tasks and workflows that call it (repeatable)")
}

// Option returns the refresh that the flags request, or nil for none.
func (o *RefreshFlags) Option() (*client.Refresh, error) {
	switch {
	case o.all && len(o.tasks) > 0:
		return nil, errors.New("--refresh applies to all tasks: omit it to refresh only those of --refresh-task")
	case len(o.tasks) == 0 && o.flags != nil && o.flags.Changed("refresh-task"):
		return nil, errors.New("--refresh-task is empty: name a task, or use --refresh for all tasks")
	case o.all || len(o.tasks) > 0:
		return &client.Refresh{Tasks: o.tasks}, nil
	}
	return nil, nil
}
