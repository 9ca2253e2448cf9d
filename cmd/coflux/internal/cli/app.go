package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

// App holds a command's dependencies: its I/O streams, its environment and the resolved global
// settings.
type App struct {
	Stdout, Stderr       io.Writer
	StdoutTTY, StderrTTY bool
	Size                 func() (width, height int)
	Env                  func(string) (string, bool)
	Now                  func() time.Time
	ReadLine             func() (string, error) // returns input typed from now on; nil if there is no interactive input
	Interrupted          <-chan struct{}        // closed by Ctrl-C
	Stdin                io.Reader
	Password             func(context.Context) ([]byte, error) // reads a line without echo; nil if stdin is not a terminal
	IsCommand            func(name string) bool                // looks up the command table
	Opts                 GlobalOptions
	File                 FileSettings
	Saved                SavedContexts
	ActiveClient         *client.Client    // client for the configured nodes; nil until needed
	Operation            *client.Operation // the command's writes; nil until it runs
	pauseMessage         string            // message shown when the workspace is paused; "" otherwise
	DowngradePrompt      *downgradePrompt  // nil if the command does not ask
}

// Styled reports whether output is colored. NO_COLOR disables color (https://no-color.org).
func (a *App) Styled() bool { return a.StdoutTTY && a.Getenv("NO_COLOR") == "" }

func (a *App) NewScreen() *term.Screen {
	return &term.Screen{Out: a.Stdout, Size: a.Size, Plain: !a.Styled()}
}

// ReadStdin reads standard input as text.
func (a *App) ReadStdin() (string, error) {
	raw, err := io.ReadAll(a.Stdin)
	if err != nil {
		return "", err
	}
	return decode.Clean(raw)
}

// ReadInput reads a file as text, or standard input if path is "-".
func (a *App) ReadInput(path string) (string, error) {
	if path == "-" {
		return a.ReadStdin()
	}
	return decode.File(path)
}

func (a *App) JSON() bool { return a.Opts.output == "json" }

// Client returns a client for the configured nodes.
func (a *App) Client() (*client.Client, error) {
	baseURLs, token, err := a.NodeURLs(a.Opts.Host)
	if err != nil {
		return nil, err
	}
	if tokenWorkspace := a.Saved.workspaceForToken(token); tokenWorkspace != "" && !a.Opts.WorkspaceSet {
		a.Opts.Workspace = tokenWorkspace
	}
	a.ActiveClient = a.NewClient(token, baseURLs...)
	return a.ActiveClient, nil
}

func (a *App) NewClient(token string, baseURLs ...string) *client.Client {
	base := baseURLs[0]
	c := &client.Client{
		JoinedKeys: true,
		Base:       base, Mesh: client.NewMesh(baseURLs...), Project: a.Opts.Project, Token: token,
		HTTPClient: &http.Client{Transport: client.TransportFor(token)}, DialPatience: time.Second, Patience: wait.RequestTimeout,
	}
	c.OnStale = func(age time.Duration) {
		c.Stale = true
		lastContact := "last in contact with a leader " + human.FormatElapsed(age) + " ago"
		if age < 0 {
			lastContact = "which is empty: the node has never been in contact with a leader"
		}
		a.Logf("no quorum: showing this node's local copy, %s", lastContact)
	}
	a.reportDowngradeEnd(c)
	var unresponsiveOnce, retryOnce sync.Once
	c.OnSilence = func() {
		unresponsiveOnce.Do(func() {
			a.Logf("the node at %s has not responded for %s, still waiting; use --host to try another node", base, client.SilentAfter)
		})
	}
	c.OnRetry = func(err error) {
		retryOnce.Do(func() {
			text := fmt.Sprintf("not confirmed yet, retrying for up to %s: %s", wait.RequestTimeout, clierr.Message(err))
			if refusal, ok := errors.AsType[*client.Error](err); !ok { // if no node has ever responded, the client gives up soon
				text = fmt.Sprintf("no response yet, retrying: %s", clierr.Message(err))
			} else if refusal.Code == client.CodeOverloaded {
				text = fmt.Sprintf("retrying for up to %s: %s", wait.RequestTimeout, clierr.Message(err))
			}
			a.Logf("%s", text)
		})
	}
	return c
}

// DiscoverNodes fetches the list of other nodes in the background, so that a long-running command
// can fail over if its node stops. Nothing waits for the response, which takes a moment if a node
// is unresponsive. Most commands finish before they need it.
func DiscoverNodes(ctx context.Context, c *client.Client) {
	clone := *c
	go func() {
		if wait.Sleep(ctx, time.Second) == nil {
			clone.Learn(ctx)
		}
	}()
}

// PrintJSON prints JSON with sorted keys and two-space indentation. Numbers are printed verbatim.
func (a *App) PrintJSON(raw []byte) error {
	v, err := decodeDocument(raw)
	if err != nil {
		return err
	}
	return a.PrintJSONValue(v)
}

// decodeDocument decodes a document, preserving the text of its numbers.
func decodeDocument(raw []byte) (v any, err error) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	if err := dec.Decode(&v); err != nil {
		return nil, fmt.Errorf("decode the document: %w", err)
	}
	return v, nil
}

// Report prints the result of a command: doc with -o json, and the formatted text otherwise. It
// adds no newline.
func (a *App) Report(doc any, format string, args ...any) error {
	if a.JSON() {
		return a.PrintJSONValue(doc)
	}
	_, err := fmt.Fprintf(a.Stdout, format, args...)
	return err
}

// PrintJSONValue prints v; the keys of structs keep their order.
func (a *App) PrintJSONValue(v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Stdout, "%s\n", b)
	return err
}

// Program returns the command that invokes this program. For a temporary binary built by the go
// command, it returns the 'go run' command instead.
func Program() string {
	switch self, _ := os.Executable(); {
	case strings.Contains(self, "go-build"):
		return "go run ./cmd/coflux"
	case strings.Contains(self, "/archive-v0/"): // the uvx cache, which is not on any other terminal's PATH
		return self
	}
	return "coflux"
}

// Program returns the command that invokes this program against the client's node. It omits --host
// if the environment already selects that node.
func (a *App) Program(c *client.Client) string {
	defaults, _, err := a.NodeURLs(cmp.Or(a.Getenv("COFLUX_HOST"), a.File.Host, a.Saved.host()))
	if err == nil && strings.Replace(defaults[0], "//localhost:", "//127.0.0.1:", 1) == strings.Replace(c.Base, "//localhost:", "//127.0.0.1:", 1) {
		return Program()
	}
	return Program() + " --host " + strings.TrimPrefix(c.Base, "http://")
}
