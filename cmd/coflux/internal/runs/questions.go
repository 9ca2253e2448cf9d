package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// question is a request for human input that a run is waiting for.
type question struct {
	ID           string
	prompt       string
	answerSchema answerSpec
}

// answerSpec holds the parts of an answer's JSON Schema that the CLI needs.
type answerSpec struct {
	Type   string            `json:"type"`
	Format string            `json:"format"`
	Enum   []json.RawMessage `json:"enum"`

	schema json.RawMessage // the whole schema; nil if any value is valid
}

func ParseAnswerSpec(in *client.Input) (f answerSpec) {
	if in.Schema != nil {
		f.schema = json.RawMessage(*in.Schema)
		_ = json.Unmarshal(f.schema, &f) // more complex schemas get no example
	}
	return f
}

// Example returns an example answer, or "" if there is no simple one.
func (f answerSpec) Example() string {
	switch {
	case len(f.Enum) > 0:
		return unquoteJSON(f.Enum[0])
	case f.Type == "string":
		return cmp.Or(map[string]string{"date": "2026-12-31", "time": "10:00:00", "date-time": "2026-12-31T10:00:00Z"}[f.Format], "text")
	}
	return map[string]string{"boolean": "true", "integer": "1", "number": "1.5"}[f.Type]
}

// unquoteJSON returns a JSON string without its quotes, and any other JSON value unchanged.
func unquoteJSON(value json.RawMessage) string {
	var text *string
	if json.Unmarshal(value, &text) == nil && text != nil {
		return *text
	}
	return string(value)
}

// Parse parses an answer that the user typed. Strings need no quotes.
func (f answerSpec) Parse(input string) (json.RawMessage, error) {
	boolean := map[string]string{"y": "true", "yes": "true", "n": "false", "no": "false"}[strings.ToLower(input)]
	if f.Type == "boolean" && boolean != "" {
		return json.RawMessage(boolean), nil
	}
	text, err := values.ParseArgument(input, client.Parameter{Schema: f.schema})
	return json.RawMessage(text), err
}

// choices describes the valid answers.
func (f answerSpec) choices() string {
	switch {
	case len(f.Enum) > 0:
		var choices []string
		for _, v := range f.Enum {
			choices = append(choices, unquoteJSON(v))
		}
		return strings.Join(choices, ", ")
	case f.Type == "boolean":
		return "yes or no"
	case f.Type == "string":
		return cmp.Or(f.Format, "text")
	}
	return cmp.Or(f.Type, "JSON or text")
}

// answerHint explains how to answer the question, with a command that can be copied.
func (q question) answerHint(program string) string {
	if example := q.answerSchema.Example(); example != "" {
		return fmt.Sprintf("answer it with: %s inputs respond %s %s", program, q.ID, escape.ShellQuote(example))
	}
	return fmt.Sprintf("answer it with: %s inputs respond %s ANSWER ('inputs inspect %s' shows the expected format)", program, q.ID, q.ID)
}

// Questions tracks the questions that a run is currently waiting for.
type Questions struct {
	client   *client.Client
	program  string     // command that invokes this program, for answer hints
	mu       sync.Mutex // guards the fields below
	open     []question
	answered map[string]bool // answered by this process
}

func NewQuestions(a *cli.App, c *client.Client) *Questions {
	return &Questions{client: c, program: a.Program(c), answered: map[string]bool{}}
}

// Set replaces the open questions with ids, and returns the newly added questions.
func (q *Questions) Set(ctx context.Context, ids []string) (added []question) {
	known := q.All()
	var open []question
	for _, id := range ids {
		if i := slices.IndexFunc(known, func(k question) bool { return k.ID == id }); i >= 0 {
			open = append(open, known[i])
			continue
		}
		if in, err := q.load(ctx, id); err == nil { // otherwise retried on the next call
			open, added = append(open, in), append(added, in)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open = open
	return added
}

func (q *Questions) load(ctx context.Context, id string) (question, error) {
	doc, err := q.client.Input(ctx, id)
	if err != nil {
		return question{}, err
	}
	out := question{ID: id, answerSchema: ParseAnswerSpec(&doc.Value)}
	out.prompt, err = formatPrompt(ctx, q.client, &doc.Value)
	if title := doc.Value.Title; title != nil && strings.TrimSpace(out.prompt) == "" {
		out.prompt = *title
	}
	return out, err
}

// All returns the open questions that this process has not answered.
func (q *Questions) All() []question {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.open), func(o question) bool { return q.answered[o.ID] })
}

// respond answers a question with the user's input. On failure it returns lines that describe the
// error.
func (q *Questions) respond(o question, input string) []term.Line {
	value, err := o.answerSchema.Parse(input)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), wait.RequestTimeout)
		defer cancel()
		err = q.client.RespondInput(ctx, o.ID, value)
	}
	if err != nil {
		return []term.Line{{term.Red("  " + err.Error())}}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.answered[o.ID] = true
	return nil
}

// questionPollInterval is how often a live view polls the node for the questions that its run is
// waiting for.
const questionPollInterval = time.Second

// follow keeps the questions up to date until the run finishes or stop is called.
func (q *Questions) follow(ctx context.Context, workspace, run string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			status, err := q.client.AwaitRun(ctx, workspace, run, questionPollInterval)
			if status.Done {
				q.Set(ctx, nil)
				return
			}
			if err == nil {
				q.Set(ctx, status.Questions)
			} else if wait.Sleep(ctx, questionPollInterval) != nil {
				return
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// lines renders the open questions for display below a tree.
func (q *Questions) lines() (lines []term.Line) {
	for _, o := range q.All() {
		for i, text := range strings.Split(o.prompt, "\n") {
			mark := "  "
			if i == 0 {
				mark = "? "
			}
			lines = append(lines, term.Line{term.Yellow(mark), term.Bold(text)})
		}
		lines = append(lines, term.Line{term.Dim("  " + o.answerHint(q.program))})
	}
	return lines
}

// Text returns a multi-line message stating that the run is waiting for an answer and how to
// provide it.
func (q *Questions) Text(o question) string {
	return "waiting for an answer: " + o.prompt + "\n  " + o.answerHint(q.program)
}
