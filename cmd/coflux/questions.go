package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// question is something that a run asks people and waits for.
type question struct {
	id     string
	prompt string
	form   answerForm
}

// answerForm is what the command line needs to know of an answer's JSON Schema.
type answerForm struct {
	Type   string            `json:"type"`
	Format string            `json:"format"`
	Enum   []json.RawMessage `json:"enum"`

	schema json.RawMessage // all of it, nil if everything fits
}

func parseAnswerForm(in *client.Input) (f answerForm) {
	if in.Schema != nil {
		f.schema = json.RawMessage(*in.Schema)
		_ = json.Unmarshal(f.schema, &f) // what is more complicated has no example
	}
	return f
}

// example is what may be typed, "" if that is not easy to say.
func (f answerForm) example() string {
	switch {
	case len(f.Enum) > 0:
		return unquoted(f.Enum[0])
	case f.Type == "string":
		return cmp.Or(map[string]string{"date": "2026-12-31", "time": "10:00:00", "date-time": "2026-12-31T10:00:00Z"}[f.Format], "text")
	}
	return map[string]string{"boolean": "true", "integer": "1", "number": "1.5"}[f.Type]
}

// unquoted is a text as it may be typed, or JSON that is none.
func unquoted(value json.RawMessage) string {
	var text *string
	if json.Unmarshal(value, &text) == nil && text != nil {
		return *text
	}
	return string(value)
}

// parse reads an answer that a person typed. Texts need no quotes.
func (f answerForm) parse(typed string) (json.RawMessage, error) {
	word := map[string]string{"y": "true", "yes": "true", "n": "false", "no": "false"}[strings.ToLower(typed)]
	if f.Type == "boolean" && word != "" {
		return json.RawMessage(word), nil
	}
	text, err := parseArgument(typed, client.Parameter{Schema: f.schema})
	return json.RawMessage(text), err
}

// choices says what may be typed.
func (f answerForm) choices() string {
	switch {
	case len(f.Enum) > 0:
		var all []string
		for _, v := range f.Enum {
			all = append(all, unquoted(v))
		}
		return strings.Join(all, ", ")
	case f.Type == "boolean":
		return "yes or no"
	case f.Type == "string":
		return cmp.Or(f.Format, "text")
	}
	return cmp.Or(f.Type, "JSON or text")
}

// how says how to answer, with a command that can be copied.
func (q question) how(program string) string {
	if example := q.form.example(); example != "" {
		return fmt.Sprintf("answer it with: %s inputs respond %s %s", program, q.id, human.ShellQuote(example))
	}
	return fmt.Sprintf("answer it with: %s inputs respond %s ANSWER ('inputs inspect %s' shows the form)", program, q.id, q.id)
}

// questions are those that a run waits for now.
type questions struct {
	client  *client.Client
	program string     // how this program is called to answer one
	mu      sync.Mutex // guards the rest
	open    []question
	ended   map[string]bool // answered here
}

func (a *app) newQuestions(c *client.Client) *questions {
	return &questions{client: c, program: a.program(c), ended: map[string]bool{}}
}

// set takes over which questions are open, and gives those that are new.
func (q *questions) set(ctx context.Context, ids []string) (fresh []question) {
	known := q.all()
	var open []question
	for _, id := range ids {
		if i := slices.IndexFunc(known, func(k question) bool { return k.id == id }); i >= 0 {
			open = append(open, known[i])
			continue
		}
		if in, err := q.load(ctx, id); err == nil { // else it is tried again
			open, fresh = append(open, in), append(fresh, in)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open = open
	return fresh
}

func (q *questions) load(ctx context.Context, id string) (question, error) {
	doc, err := q.client.Input(ctx, id)
	if err != nil {
		return question{}, err
	}
	out := question{id: id, form: parseAnswerForm(&doc.Value)}
	out.prompt, err = formatPrompt(ctx, q.client, &doc.Value)
	if title := doc.Value.Title; title != nil && strings.TrimSpace(out.prompt) == "" {
		out.prompt = *title
	}
	return out, err
}

// all lists the open questions that were not answered here.
func (q *questions) all() []question {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.open), func(o question) bool { return q.ended[o.id] })
}

// respond answers a question with what a person typed. It gives the lines that say what is wrong with it.
func (q *questions) respond(o question, typed string) []term.Line {
	value, err := o.form.parse(typed)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), wait.RequestTimeout)
		defer cancel()
		err = q.client.RespondInput(ctx, o.id, value)
	}
	if err != nil {
		return []term.Line{{term.Red("  " + err.Error())}}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended[o.id] = true
	return nil
}

// questionPollInterval is how often a live view asks the node what its run waits for.
const questionPollInterval = time.Second

// follow keeps the questions up to date until the run is over, or until stop is called.
func (q *questions) follow(ctx context.Context, workspace, run string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			got, err := q.client.AwaitRun(ctx, workspace, run, questionPollInterval)
			if got.Done {
				q.set(ctx, nil)
				return
			}
			if err == nil {
				q.set(ctx, got.Questions)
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

// lines show the open questions below a tree.
func (q *questions) lines() (lines []term.Line) {
	for _, o := range q.all() {
		for i, text := range strings.Split(o.prompt, "\n") {
			mark := "  "
			if i == 0 {
				mark = "? "
			}
			lines = append(lines, term.Line{term.Yellow(mark), term.Bold(text)})
		}
		lines = append(lines, term.Line{term.Dim("  " + o.how(q.program))})
	}
	return lines
}

// text says on one line or more that the run waits for an answer, and how to give it.
func (q *questions) text(o question) string {
	return "waiting for an answer: " + o.prompt + "\n  " + o.how(q.program)
}
