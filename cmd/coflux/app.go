package main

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

// app holds a command's dependencies: its I/O streams, its environment and the resolved global
// settings.
type app struct {
	stdout, stderr       io.Writer
	stdoutTTY, stderrTTY bool
	size                 func() (width, height int)
	env                  func(string) (string, bool)
	now                  func() time.Time
	readLine             func() (string, error) // returns input typed from now on; nil if there is no interactive input
	interrupted          <-chan struct{}        // closed by Ctrl-C
	stdin                io.Reader
	password             func(context.Context) ([]byte, error) // reads a line without echo; nil if stdin is not a terminal
	opts                 globalOptions
	file                 fileSettings
	saved                savedContexts
	activeClient         *client.Client    // client for the configured nodes; nil until needed
	operation            *client.Operation // the command's writes; nil until it runs
	pauseMessage         string            // message shown when the workspace is paused; "" otherwise
	downgradePrompt      *downgradePrompt  // nil if the command does not ask
}

// styled reports whether output is colored. NO_COLOR disables color (https://no-color.org).
func (a *app) styled() bool { return a.stdoutTTY && a.getenv("NO_COLOR") == "" }

func (a *app) newScreen() *term.Screen {
	return &term.Screen{Out: a.stdout, Size: a.size, Plain: !a.styled()}
}

// readStdin reads standard input as text.
func (a *app) readStdin() (string, error) {
	raw, err := io.ReadAll(a.stdin)
	if err != nil {
		return "", err
	}
	return decode.Clean(raw)
}

func (a *app) json() bool { return a.opts.output == "json" }

// client returns a client for the configured nodes.
func (a *app) client() (*client.Client, error) {
	baseURLs, token, err := a.nodeURLs(a.opts.host)
	if err != nil {
		return nil, err
	}
	if tokenWorkspace := a.saved.workspaceForToken(token); tokenWorkspace != "" && !a.opts.workspaceSet {
		a.opts.workspace = tokenWorkspace
	}
	a.activeClient = a.newClient(token, baseURLs...)
	return a.activeClient, nil
}

func (a *app) newClient(token string, baseURLs ...string) *client.Client {
	base := baseURLs[0]
	c := &client.Client{
		JoinedKeys: true,
		Base:       base, Mesh: client.NewMesh(baseURLs...), Project: a.opts.project, Token: token,
		HTTPClient: &http.Client{Transport: client.TransportFor(token)}, DialPatience: time.Second, Patience: wait.RequestTimeout,
	}
	c.OnStale = func(age time.Duration) {
		c.Stale = true
		lastContact := "last in contact with a leader " + human.FormatElapsed(age) + " ago"
		if age < 0 {
			lastContact = "which is empty: the node has never been in contact with a leader"
		}
		a.logf("no quorum: showing this node's local copy, %s", lastContact)
	}
	a.reportDowngradeEnd(c)
	var unresponsiveOnce, retryOnce sync.Once
	c.OnSilence = func() {
		unresponsiveOnce.Do(func() {
			a.logf("the node at %s has not responded for %s, still waiting; use --host to try another node", base, client.SilentAfter)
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
			a.logf("%s", text)
		})
	}
	return c
}

// discoverNodes fetches the list of other nodes in the background, so that a long-running command
// can fail over if its node stops. Nothing waits for the response, which takes a moment if a node
// is unresponsive. Most commands finish before they need it.
func discoverNodes(ctx context.Context, c *client.Client) {
	clone := *c
	go func() {
		if wait.Sleep(ctx, time.Second) == nil {
			clone.Learn(ctx)
		}
	}()
}

// workspace returns a client and the id of the configured workspace.
func (a *app) workspace(ctx context.Context) (*client.Client, string, error) {
	c, err := a.client()
	if err != nil {
		return nil, "", err
	}
	id, err := a.workspaceID(ctx, c)
	if err == nil && id == "" {
		err = workspaceNotFoundError(ctx, c, "workspace not found: %s", a.opts.workspace)
	}
	return c, id, err
}

// workspaceNotFoundError returns the error for a workspace name that does not exist.
func workspaceNotFoundError(ctx context.Context, c *client.Client, format, name string) error {
	var names []string
	for _, w := range readWorkspaces(ctx, nil, c, "") {
		names = append(names, w.text)
	}
	return didYouMean(notFound(fmt.Sprintf(format, name)), name, names, "'coflux workspaces' lists the existing workspaces; submitting to a new one creates it")
}

// workspaceID returns the id of the configured workspace, or "" if it does not exist.
func (a *app) workspaceID(ctx context.Context, c *client.Client) (string, error) {
	if a.opts.workspace == "" {
		return "", errors.New("the workspace name is empty: set --workspace, COFLUX_WORKSPACE or workspace in the configuration file")
	}
	id, w, err := findWorkspace(ctx, c, a.opts.workspace)
	if a.pauseMessage = formatWorkspacePause(w); a.pauseMessage != "" {
		a.pauseMessage = fmt.Sprintf("Workspace %s is %s: nothing new starts until you run 'coflux workspaces resume'.", w.Name, a.pauseMessage)
	}
	return id, err
}

// findWorkspace returns the id and details of the named workspace. The id is "" if there is none.
func findWorkspace(ctx context.Context, c *client.Client, name string) (string, client.Workspace, error) {
	doc, err := c.Workspaces(ctx)
	if err != nil {
		return "", client.Workspace{}, fmt.Errorf("failed to get workspaces: %w", err)
	}
	for id, w := range doc.Value {
		if w.Name == name && w.State != "archived" {
			return id, w, nil
		}
	}
	return "", client.Workspace{}, nil
}

// printJSON prints JSON with sorted keys and two-space indentation. Numbers are printed verbatim.
func (a *app) printJSON(raw []byte) error {
	v, err := decodeDocument(raw)
	if err != nil {
		return err
	}
	return a.printJSONValue(v)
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

// report prints the result of a command: doc with -o json, and the formatted text otherwise.
func (a *app) report(doc any, format string, args ...any) error {
	if a.json() {
		return a.printJSONValue(doc)
	}
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// printJSONValue prints v; the keys of structs keep their order.
func (a *app) printJSONValue(v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.stdout, "%s\n", b)
	return err
}

// program returns the command that invokes this program. For a temporary binary built by the go
// command, it returns the 'go run' command instead.
func program() string {
	switch self, _ := os.Executable(); {
	case strings.Contains(self, "go-build"):
		return "go run ./cmd/coflux"
	case strings.Contains(self, "/archive-v0/"): // the uvx cache, which is not on any other terminal's PATH
		return self
	}
	return "coflux"
}

// program returns the command that invokes this program against the client's node. It omits --host
// if the environment already selects that node.
func (a *app) program(c *client.Client) string {
	defaults, _, err := a.nodeURLs(cmp.Or(a.getenv("COFLUX_HOST"), a.file.Host, a.saved.host()))
	if err == nil && strings.Replace(defaults[0], "//localhost:", "//127.0.0.1:", 1) == strings.Replace(c.Base, "//localhost:", "//127.0.0.1:", 1) {
		return program()
	}
	return program() + " --host " + strings.TrimPrefix(c.Base, "http://")
}
