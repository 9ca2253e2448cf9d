// Package flaghint suggests corrections for unknown flags.
package flaghint

import (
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
