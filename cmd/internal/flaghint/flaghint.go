// Package flaghint suggests corrections for unknown flags and handles the deprecated names of
// renamed flags.
package flaghint

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// Explain adds the closest flag in set to err, if err reports an unknown flag.
func Explain(set *pflag.FlagSet, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return err
	}
	if suggestion := suggest.Closest(unknown.GetSpecifiedName(), names(set)); suggestion != "" {
		return fmt.Errorf("%w (did you mean --%s?)", err, suggestion)
	}
	return err
}

// Key returns a "did you mean" hint with the flag in set closest to a configuration file key, or ""
// if none is close.
func Key(set *pflag.FlagSet, key string) string {
	if suggestion := suggest.Closest(key, names(set)); suggestion != "" {
		return fmt.Sprintf(" (did you mean %s?)", suggestion)
	}
	return ""
}

func names(set *pflag.FlagSet) (visible []string) {
	set.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			visible = append(visible, f.Name)
		}
	})
	return visible
}

// Alias registers name as a deprecated alias of the flag current.
func Alias(set *pflag.FlagSet, name, current string) {
	f := *set.Lookup(current)
	f.Name, f.Deprecated, f.Hidden, f.Value = name, current, true, aliasValue{f.Value, set, current}
	set.AddFlag(&f)
}

// aliasValue forwards to the flag's current name, so that the flag counts as set.
type aliasValue struct {
	pflag.Value
	set     *pflag.FlagSet
	current string
}

func (f aliasValue) Set(value string) error { return f.set.Set(f.current, value) }

// Name returns the current name of f.
func Name(f *pflag.Flag) string { return cmp.Or(f.Deprecated, f.Name) }

// DeprecationWarning returns a warning with the current name of f, or "" if f is not a deprecated
// alias.
func DeprecationWarning(f *pflag.Flag) string {
	if f.Deprecated == "" {
		return ""
	}
	return fmt.Sprintf("--%s still works, but has been renamed to --%s", f.Name, f.Deprecated)
}
