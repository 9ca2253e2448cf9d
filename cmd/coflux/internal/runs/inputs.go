package runs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// InputsListOptions implements 'coflux inputs list', which lists the pending questions.
type InputsListOptions struct {
	runID string // run ID to filter by
	watch bool
}

func (o *InputsListOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.runID, "run", "", "show only the questions of this `RUN`")
	f.BoolVar(&o.watch, "watch", false, "on a terminal, keep updating the list until Ctrl-C")
}

func (o *InputsListOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	prompts := map[string]string{} // by id
	warned := false
	return a.ShowTable(ctx, o.watch, "No pending inputs.", func() ([][]string, []byte, error) {
		doc, err := c.Inputs(ctx, workspace)
		if err != nil {
			return nil, nil, fmt.Errorf("failed to get inputs: %w", err)
		}
		if doc.Omitted > 0 && !warned {
			warned = true
			a.Logf("This list covers %d of %d questions: 'coflux runs --status waiting' lists all waiting runs, and 'coflux why RUN' their questions.", len(doc.Value), len(doc.Value)+doc.Omitted)
		}
		if o.runID == "" {
			return inputRows(ctx, a, c, doc.Value, prompts), doc.Raw, nil
		}
		var raw map[string]json.RawMessage
		if err := json.Unmarshal(doc.Raw, &raw); err != nil {
			return nil, nil, fmt.Errorf("decode the inputs: %w", err)
		}
		for id, in := range doc.Value {
			if in.RunID != o.runID {
				delete(doc.Value, id)
				delete(raw, id)
			}
		}
		text, err := json.Marshal(raw)
		return inputRows(ctx, a, c, doc.Value, prompts), text, err
	})
}

// maxPrompts is the maximum number of prompts fetched for a list. The remaining questions are shown
// by title.
const maxPrompts = 50

// inputRows returns a table of questions, oldest first. prompts caches the prompts that were
// already fetched.
func inputRows(ctx context.Context, a *cli.App, c *client.Client, inputs map[string]client.InputSummary, prompts map[string]string) [][]string {
	ids := slices.Collect(maps.Keys(inputs))
	slices.SortFunc(ids, func(x, y string) int {
		if d := inputs[x].CreatedAt - inputs[y].CreatedAt; d != 0 {
			return int(min(max(d, -1), 1))
		}
		return strings.Compare(x, y)
	})
	rows := [][]string{{"ID", "Run", "Requires", "Created", "Question"}}
	questions := NewQuestions(a, c)
	for _, id := range ids {
		in := inputs[id]
		if _, cached := prompts[id]; !cached && !a.JSON() && len(prompts) < maxPrompts {
			if q, err := questions.load(ctx, id); err == nil {
				prompts[id], _, _ = strings.Cut(q.prompt, "\n")
			}
		}
		prompt := prompts[id]
		if prompt == "" && in.Title != nil {
			prompt = *in.Title
		}
		rows = append(rows, []string{id, in.RunID, cli.FormatTags(in.Requires), human.FormatTime(in.CreatedAt), cmp.Or(prompt, "-")})
	}
	return rows
}

// InspectInput shows a question.
func InspectInput(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	doc, err := c.Input(ctx, args[0])
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	prompt, err := formatPrompt(ctx, c, &doc.Value)
	if err != nil {
		return err
	}
	return printInput(a.Stdout, args[0], prompt, &doc.Value)
}

func printInput(out io.Writer, id, prompt string, in *client.Input) error {
	var b strings.Builder
	field := func(name, value string) {
		if strings.Contains(value, "\n") {
			value = "\n  " + strings.ReplaceAll(value, "\n", "\n  ")
		} else {
			value = " " + value
		}
		fmt.Fprintf(&b, "%s:%s\n", name, cli.Printable(value))
	}
	key, schema, status := "-", "-", "pending"
	if in.Key != nil {
		key = *in.Key
	}
	if in.Schema != nil {
		schema = indentJSON(json.RawMessage(*in.Schema))
	}
	if in.Response != nil {
		status = in.Response.Type
	}
	field("Input", id)
	if in.Title != nil {
		field("Title", *in.Title)
	}
	field("Key", key)
	field("Created", human.FormatTime(in.CreatedAt))
	field("Requires", cli.FormatTags(in.Requires))
	field("Prompt", prompt)
	field("Schema", schema)
	field("Status", status)
	if r := in.Response; r != nil {
		responded := human.FormatTime(r.CreatedAt)
		if r.CreatedBy != nil {
			responded += " by " + cmp.Or(r.CreatedBy.Name, r.CreatedBy.ExternalID)
		}
		field("Responded", responded)
		if r.Type == "value" {
			value := r.Value
			if value == nil {
				value = json.RawMessage("null")
			}
			field("Value", indentJSON(value))
		}
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// indentJSON returns text as indented JSON. Numbers keep their original form.
func indentJSON(text json.RawMessage) string {
	var b bytes.Buffer
	if json.Indent(&b, text, "", "  ") != nil {
		return string(text)
	}
	return b.String()
}

// formatPrompt returns the template with its placeholders filled in.
func formatPrompt(ctx context.Context, c *client.Client, in *client.Input) (string, error) {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(in.Placeholders)) {
		text, err := human.ValueText(ctx, c, in.Placeholders[name])
		if err != nil {
			return "", err
		}
		pairs = append(pairs, "{{{"+name+"}}}", text, "{{"+name+"}}", text, "{"+name+"}", text)
	}
	return strings.NewReplacer(pairs...).Replace(in.Template), nil
}

const RespondHelp = `
ANSWER is a single argument, JSON or plain text: yes, 7, 'some text', '{"a": 1}'. It must match the
schema that 'coflux inputs inspect INPUT' shows. If the schema expects a string, 7 is sent as a
string. The command prints the value it sent if that differs from what you typed. If several people
answer, the first answer wins. Put "--" before an answer that starts with "-".
`

// RespondToInput answers a question.
func RespondToInput(ctx context.Context, a *cli.App, args []string) error {
	var value json.RawMessage
	err := closeInput(ctx, a, args[0], "responded", func(ctx context.Context, c *client.Client) error {
		doc, err := c.Input(ctx, args[0])
		if err != nil {
			return err
		}
		if value, err = ParseAnswerSpec(&doc.Value).Parse(args[1]); err != nil {
			return fmt.Errorf("invalid JSON value: %w", err)
		}
		return c.RespondInput(ctx, args[0], value)
	})
	if err == nil && string(value) != args[1] {
		a.Logf("sent: %s", string(value))
	}
	return err
}

// DismissInput closes a question without an answer.
func DismissInput(ctx context.Context, a *cli.App, args []string) error {
	return closeInput(ctx, a, args[0], "dismissed", func(ctx context.Context, c *client.Client) error {
		return c.DismissInput(ctx, args[0])
	})
}

func closeInput(ctx context.Context, a *cli.App, id, verb string, send func(context.Context, *client.Client) error) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	submitCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := send(submitCtx, c); err != nil {
		return err
	}
	return a.Report(map[string]bool{verb: true}, "Input '%s' %s.\n", cli.Printable(id), verb)
}
