package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	xterm "golang.org/x/term"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

// Every command that may repeat or lose work asks through this file, so that a script is as safe as
// a terminal: without an answer, the command changes nothing, exits with 2 and names the flag.

var errDeclined = clierr.Failed(errors.New("nothing was changed"))

// ConfirmAction returns an error unless the user confirms action, which --yes also does.
func (a *App) ConfirmAction(action string) error {
	return a.ConfirmWithFlag(action, "--yes", false)
}

// ConfirmWithFlag is like ConfirmAction, for an action that only flag confirms. If noPrompt is set,
// as by --yes, it refuses without asking.
func (a *App) ConfirmWithFlag(action, flag string, noPrompt bool) error {
	hint := "add " + flag + " to confirm"
	if noPrompt {
		return clierr.WithHint(fmt.Errorf("--yes is not enough to %s, so nothing was changed", action), hint)
	}
	readLine := a.terminalInput()
	if readLine == nil {
		return clierr.WithHint(fmt.Errorf("cannot ask for confirmation to %s without a terminal", action), hint)
	}
	fmt.Fprintf(a.Stderr, "Do you want to %s? [y/N] ", action)
	answer, err := readLine()
	answer = strings.ToLower(strings.TrimSpace(answer))
	if err != nil || (answer != "y" && answer != "yes") {
		return errDeclined
	}
	return nil
}

// Choice is an answer to [App.Choose].
type Choice struct {
	Action string // a verb phrase. Its first letter or word selects it
	Flag   string // the flag that selects it without a question
}

// Choose asks which of two actions to take, and reports whether it is the first. It returns an error
// if the user takes neither. If noPrompt is set, it refuses without asking.
func (a *App) Choose(first, second Choice, noPrompt bool) (bool, error) {
	readLine := a.terminalInput()
	if readLine == nil || noPrompt {
		return false, clierr.WithHint(errors.New("nothing was changed, because this needs a decision"),
			fmt.Sprintf("add %s to %s, or %s to %s", first.Flag, first.Action, second.Flag, second.Action))
	}
	fmt.Fprintf(a.Stderr, "Do you want to [%s]%s, [%s]%s, or [c]ancel? [%[1]s/%[3]s/C] ",
		first.Action[:1], first.Action[1:], second.Action[:1], second.Action[1:])
	answer, err := readLine()
	answer = strings.ToLower(strings.TrimSpace(answer))
	if err != nil || (!first.isSelectedBy(answer) && !second.isSelectedBy(answer)) {
		return false, errDeclined
	}
	return first.isSelectedBy(answer), nil
}

func (c Choice) isSelectedBy(answer string) bool {
	verb, _, _ := strings.Cut(c.Action, " ")
	return answer == verb || answer == verb[:1]
}

// terminalInput returns a function that reads the user's answer, or nil if there is no terminal.
// Ctrl-C makes it fail.
func (a *App) terminalInput() func() (string, error) {
	read := a.ReadLine
	if read == nil && a.Password != nil { // stdin is a terminal, although it is not used for questions from runs
		read = func() (string, error) { return bufio.NewReader(a.Stdin).ReadString('\n') }
	}
	if read == nil {
		return nil
	}
	return func() (string, error) {
		var line string
		done := make(chan error, 1)
		go func() {
			var err error
			line, err = read()
			done <- err
		}()
		select {
		case err := <-done:
			return line, err
		case <-a.Interrupted:
			fmt.Fprintln(a.Stderr)
			return "", context.Canceled
		}
	}
}

// ReadPassword reads a line from the terminal without echo. It also restores the terminal if ctx is
// done first.
func ReadPassword(ctx context.Context) (line []byte, err error) {
	fd := int(os.Stdin.Fd())
	oldState, err := xterm.GetState(fd)
	if err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		line, err = xterm.ReadPassword(fd)
	}()
	select {
	case <-done:
		return line, err
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), xterm.Restore(fd, oldState))
	}
}
