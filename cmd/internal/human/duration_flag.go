package human

import (
	"time"

	"github.com/spf13/pflag"
)

// DurationVar defines a flag like pflag's DurationVar, which also accepts days.
func DurationVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	f.DurationVar(p, name, value, usage)
	flag := f.Lookup(name)
	flag.Value = withDays{flag.Value}
}

// withDays keeps what DurationFlag would lose: signs, and fractions of a millisecond.
type withDays struct{ pflag.Value }

func (v withDays) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	var days DurationFlag
	if err := days.Set(text); err != nil {
		return err
	}
	return v.Value.Set(days.String())
}
