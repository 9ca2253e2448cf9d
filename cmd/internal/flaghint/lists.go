package flaghint

import (
	"strings"

	"github.com/spf13/pflag"
)

// TrimLists removes the spaces around the items of comma-separated flags, as in "a, b". The items
// of --adapter are the arguments of a command, and stay exact.
func TrimLists(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		list, isList := f.Value.(pflag.SliceValue)
		if !isList || f.Value.Type() != "stringSlice" || f.Name == "adapter" || len(list.GetSlice()) == 0 {
			return
		}
		var items []string
		for _, item := range list.GetSlice() {
			items = append(items, strings.TrimSpace(item))
		}
		_ = list.Replace(items) // cannot fail for strings
	})
}
