package agent

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec"
)

// hide gives a value as people may see it. found tells whether it had a secret.
func (f Values) hide(m *mask.Masker, v pyexec.Value) (shown pyexec.Value, found bool, err error) {
	if m == nil {
		return v, false, nil
	}
	text, err := f.textOf(&v)
	if err != nil {
		return v, false, err
	}
	hidden := m.JSON(text)
	exact := findsIn(m, v.Exact)
	if string(hidden) == string(text) && !exact {
		return v, false, nil
	}
	shown = pyexec.Inline(hidden)
	shown.References = slices.Clone(v.References)
	if last, ok := exactFragment(&v); ok && last.Path != "" {
		shown.References = shown.References[:len(shown.References)-1]
	}
	return shown, true, nil
}

// textOf reads the JSON text of a value.
func (f Values) textOf(v *pyexec.Value) ([]byte, error) {
	if v.Type != "file" {
		return v.Value, nil
	}
	return f.read(v.Path)
}

// maxMasked bounds the files in which secrets are looked for, in bytes, because they are held in memory.
const maxMasked = 256 << 20

// read gives the content of a file that a task has named, with the rights of the task's user.
func (f Values) read(path string) ([]byte, error) {
	file, err := f.User.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open a value's file: %w", err)
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxMasked+1))
	if err != nil {
		return nil, fmt.Errorf("read a value's file: %w", err)
	}
	if len(content) > maxMasked {
		return nil, fmt.Errorf("a value of a task that has secrets takes more than %d MiB: write it to a file and return that as an asset", maxMasked>>20)
	}
	return content, nil
}

// exactFragment is the last reference of a value if it is the whole value as Python pickles it.
func exactFragment(v *pyexec.Value) (pyexec.Fragment, bool) {
	if n := len(v.References); n > 0 {
		f, ok := pyexec.ParseFragment(v.References[n-1])
		return f, ok && f.Format == state.FormatExact
	}
	return pyexec.Fragment{}, false
}

// findsIn looks for secrets in what Python has pickled, base64.
func findsIn(m *mask.Masker, pickled string) bool {
	raw, err := base64.StdEncoding.DecodeString(pickled)
	return err == nil && m.Finds(string(raw))
}

// hideError hides the secrets in an error. What Python has pickled of it is left out if it has one: the text is enough to raise it.
func hideError(m *mask.Masker, e *pyexec.Error) *pyexec.Error {
	if m == nil || e == nil {
		return e
	}
	out := *e
	out.Type, out.Message = m.Text(e.Type), m.Text(e.Message)
	if findsIn(m, e.Exact) {
		out.Exact = ""
	}
	out.Frames = slices.Clone(e.Frames)
	for i := range out.Frames {
		f := &out.Frames[i]
		f.File, f.Name, f.Code = m.Text(f.File), m.Text(f.Name), m.Text(f.Code)
	}
	return &out
}

// hideQuestion hides the secrets in a question to a person.
func (f Values) hideQuestion(m *mask.Masker, req *pyexec.InputRequest) error {
	if m == nil {
		return nil
	}
	req.Template, req.Title, req.Initial = m.Text(req.Template), m.Text(req.Title), m.JSON(req.Initial)
	for name, v := range req.Placeholders {
		shown, found, err := f.hide(m, v)
		if err != nil {
			return err
		}
		if found { // the key of the question already has a digest of this length
			shown.Canonical, shown.Local = v.Canonical[:min(len(v.Canonical), 16)], v.Local
		}
		req.Placeholders[name] = shown
	}
	return nil
}

// sealed is the form in which tasks get a value that has a secret.
type sealed struct {
	Text  json.RawMessage `json:"text"`
	Exact string          `json:"exact,omitempty"`
	// Secrets are the secrets in the value, so that the next execution hides them too.
	Secrets []string `json:"secrets"`
}

// keep stores a value for other executions. If it has a secret, people see the value without it, and tasks get an encrypted copy.
func (e *execution) keep(ctx context.Context, v *pyexec.Value) (state.Value, error) {
	m := e.mask.Load()
	shown, found, err := e.a.Values.hide(m, *v)
	if err != nil {
		return state.Value{}, err
	}
	if !found {
		return e.a.Values.toState(ctx, v)
	}
	text, err := e.a.Values.textOf(v)
	if err != nil {
		return state.Value{}, err
	}
	whole := sealed{Text: text, Exact: v.Exact, Secrets: m.Secrets()}
	if f, ok := exactFragment(v); ok {
		pickled, err := e.a.Values.read(f.Path)
		if err != nil {
			return state.Value{}, err
		}
		whole.Exact = base64.StdEncoding.EncodeToString(pickled)
	}
	data, err := json.Marshal(whole)
	if err != nil {
		return state.Value{}, err
	}
	out, err := e.a.Values.toState(ctx, &shown)
	if err != nil {
		return state.Value{}, err
	}
	vault := e.a.vault.Load()
	inner, err := e.a.Values.Text(ctx, vault.Seal("", "value", string(data)))
	out.Sealed, out.Key = &inner, vault.Digest(v.Key+string(text))
	if v.Canonical != "" {
		out.Canonical, out.Local = vault.Digest(v.Canonical), v.Local
	}
	return out, err
}

// give gives a value in the form that the function gets. From now on, the secrets in it are hidden in everything that this execution reports.
func (e *execution) give(ctx context.Context, v *state.Value) (pyexec.Value, error) {
	out, err := e.a.Values.toPython(ctx, v)
	if v.Sealed == nil || err != nil {
		return out, err
	}
	data := v.Sealed.Data
	if v.Sealed.BlobKey != "" {
		path, err := e.a.Values.Blobs.Path(ctx, v.Sealed.BlobKey)
		if err == nil {
			data, err = os.ReadFile(path)
		}
		if err != nil {
			return out, fmt.Errorf("failed to download blob: %w", err)
		}
	}
	text, err := e.a.vault.Load().Open("", "value", data)
	if err != nil {
		return out, fmt.Errorf("a value that has a secret cannot be read: %w", err)
	}
	var whole sealed
	if err := json.Unmarshal([]byte(text), &whole); err != nil {
		return out, fmt.Errorf("a value that has a secret cannot be read: %w", err)
	}
	e.hides(whole.Secrets...)
	references := out.References
	out = pyexec.Inline(whole.Text)
	out.Exact, out.References = whole.Exact, references
	return out, nil
}

// hides adds secrets to those that are hidden in everything that the execution reports.
func (e *execution) hides(secrets ...string) {
	for {
		m := e.mask.Load()
		if e.mask.CompareAndSwap(m, m.With(secrets...)) {
			return
		}
	}
}
