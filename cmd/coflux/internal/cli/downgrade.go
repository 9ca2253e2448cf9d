package cli

import (
	"errors"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// ErrDowngradeKept is the error of a change that the user has declined. Earlier changes of the same
// command remain.
var ErrDowngradeKept = errors.New("the change was not made, so a downgrade is still possible")

// downgradePrompt asks once for a whole command, whose requests may be concurrent.
type downgradePrompt struct {
	once   sync.Once
	answer error
}

// NewDowngradePrompt returns the prompt for a command with the given flags, or nil if the command
// must not ask: it has --yes or -o json, or nobody may see the question.
func (a *App) NewDowngradePrompt(flags *pflag.FlagSet) *downgradePrompt {
	yes, _ := flags.GetBool("yes") // false if the command has no such flag
	if yes || a.JSON() || !a.StderrTTY || a.terminalInput() == nil {
		return nil
	}
	return &downgradePrompt{}
}

// reportDowngradeEnd makes a client say when a change rules out a downgrade, and ask first if it can.
func (a *App) reportDowngradeEnd(c *client.Client) {
	prompt := a.DowngradePrompt
	if prompt == nil {
		c.OnDowngradeEnd = func(reason string) { a.Logf("warning: %s", reason) }
		return
	}
	c.ConfirmDowngradeEnd = func(reason string) error {
		prompt.once.Do(func() {
			a.Logf("warning: %s", reason)
			if a.ConfirmAction("continue") != nil {
				prompt.answer = clierr.Failed(ErrDowngradeKept)
			}
		})
		return prompt.answer
	}
	c.OnDowngradeEnd = func(reason string) {
		prompt.once.Do(func() { a.Logf("warning: %s", reason) })
	}
}

// PrintDowngrade prints whether an upgraded mesh can return to its previous version.
func (a *App) PrintDowngrade(d *client.Downgrade) {
	switch {
	case d == nil:
	case !d.Possible:
		a.Note("\nA downgrade to version %s is no longer possible.", d.Version)
	case d.Until == 0:
		a.Note("\nA downgrade to version %s is still possible.", d.Version)
	default:
		a.Note("\nA downgrade to version %s is still possible until %s, or until a new feature is used.",
			d.Version, time.UnixMilli(d.Until).Format(time.DateTime))
	}
}
