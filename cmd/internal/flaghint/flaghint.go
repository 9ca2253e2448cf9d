// Package flaghint says which flag may have been meant by one that does not exist, and what a former one is called now.
package flaghint

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// Explain adds the flag of a set that is most like an unknown one to the error with which that set refused it.
func Explain(set *pflag.FlagSet, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	if meant := suggest.Closest(unknown.GetSpecifiedName(), names(set)); meant != "" {
		return fmt.Errorf("%w (did you mean --%s?)", err, meant)
	}
	return err
}

// Key says which flag of a set may have been meant by a key of a configuration file; "" if none is near.
func Key(set *pflag.FlagSet, key string) string {
	if meant := suggest.Closest(key, names(set)); meant != "" {
		return fmt.Sprintf(" (did you mean %s?)", meant)
	}
	return ""
}

func names(set *pflag.FlagSet) (all []string) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			all = append(all, f.Name)
		}
	})
	return all
}

// Former lets a flag of a set also be given by the name that it had before.
func Former(set *pflag.FlagSet, name, now string) {
	f := *set.Lookup(now)
	f.Name, f.Deprecated, f.Hidden, f.Value = name, now, true, former{f.Value, set, now}
	set.AddFlag(&f)
}

// former sets the flag with the present name, which then counts as given.
type former struct {
	pflag.Value
	set *pflag.FlagSet
	now string
}

func (f former) Set(value string) error { return f.set.Set(f.now, value) }

// Name is what a flag is called now.
func Name(f *pflag.Flag) string { return cmp.Or(f.Deprecated, f.Name) }

// Successor says what a flag is called now, "" if its name is the present one.
func Successor(f *pflag.Flag) string {
	if f.Deprecated == "" {
		return ""
	}
	return fmt.Sprintf("--%s still works, and is called --%s now", f.Name, f.Deprecated)
}
