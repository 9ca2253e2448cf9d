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

// ConfirmAction returns an error unless the user confirms action.
func (a *App) ConfirmAction(action string) error {
	readLine := a.TerminalInput()
	if readLine == nil {
		return clierr.WithHint(fmt.Errorf("cannot ask for confirmation to %s without a terminal", action), "add --yes to confirm")
	}
	fmt.Fprintf(a.Stderr, "Do you want to %s? [y/N] ", action)
	answer, err := readLine()
	if answer = strings.ToLower(strings.TrimSpace(answer)); err != nil || answer != "y" && answer != "yes" {
		return clierr.Failed(errors.New("nothing was changed"))
	}
	return nil
}

// TerminalInput returns a function that reads the user's answer, or nil if there is no terminal.
// Ctrl-C makes it fail.
func (a *App) TerminalInput() func() (string, error) {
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
