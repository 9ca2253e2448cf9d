package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec"
)

// redact returns a value with its secrets masked, for display. found reports whether it contained a
// secret.
func (f Values) redact(m *mask.Masker, v pyexec.Value) (redacted pyexec.Value, found bool, err error) {
	if m == nil {
		return v, false, nil
	}
	data, err := f.readJSON(&v)
	if err != nil {
		return v, false, err
	}
	masked := m.JSON(data)
	secretInPickle := pickleHasSecret(m, v.Pickled)
	if string(masked) == string(data) && !secretInPickle {
		return v, false, nil
	}
	redacted, v = pyexec.Inline(masked), splitExtras(v).own
	redacted.References = slices.Clone(v.References)
	if last, ok := pickleFragment(&v); ok && last.Path != "" {
		redacted.References = redacted.References[:len(redacted.References)-1]
	}
	return redacted, true, nil
}

func containsSecret(m *mask.Masker, text []byte, pickled string) bool {
	return m.ContainsSecret(string(text)) || pickleHasSecret(m, pickled)
}

// readJSON returns the JSON text of a value.
func (f Values) readJSON(v *pyexec.Value) ([]byte, error) {
	if v.Type != "file" {
		return v.Value, nil
	}
	return f.read(v.Path)
}

// maxScanBytes is the maximum size, in bytes, of a file that is scanned for secrets, because it is
// held in memory.
const maxScanBytes = 256 << 20

// read returns the contents of a file named by a task, with the permissions of the task's user.
func (f Values) read(path string) ([]byte, error) {
	file, err := f.User.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open a value's file: %w", err)
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxScanBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read a value's file: %w", err)
	}
	if len(content) > maxScanBytes {
		return nil, fmt.Errorf("a value in a task that uses secrets exceeds %d MiB: write it to a file and return the file as an asset", maxScanBytes>>20)
	}
	return content, nil
}

// pickleFragment returns a value's last reference if that is the pickled form of the whole value.
func pickleFragment(v *pyexec.Value) (pyexec.Fragment, bool) {
	if n := len(v.References); n > 0 {
		f, ok := pyexec.ParseFragment(v.References[n-1])
		return f, ok && f.Format == state.FormatValuePickle
	}
	return pyexec.Fragment{}, false
}

// pickleHasSecret reports whether a base64-encoded pickle contains a secret.
func pickleHasSecret(m *mask.Masker, pickled string) bool {
	raw, err := base64.StdEncoding.DecodeString(pickled)
	return err == nil && m.ContainsSecret(string(raw))
}

// redactError masks the secrets in an error. The pickled form is dropped if it contains a secret,
// because the text is enough to re-raise the error.
func redactError(m *mask.Masker, e *pyexec.Error) *pyexec.Error {
	if m == nil || e == nil {
		return e
	}
	out := *e
	out.Type, out.Message = m.Text(e.Type), m.Text(e.Message)
	if pickleHasSecret(m, e.Pickled) {
		out.Pickled = ""
	}
	out.Frames = slices.Clone(e.Frames)
	for i := range out.Frames {
		f := &out.Frames[i]
		f.File, f.Name, f.Code = m.Text(f.File), m.Text(f.Name), m.Text(f.Code)
	}
	return &out
}

// redactPrompt masks the secrets in a prompt.
func (f Values) redactPrompt(m *mask.Masker, req *pyexec.InputRequest) error {
	if m == nil {
		return nil
	}
	req.Template, req.Title, req.Initial = m.Text(req.Template), m.Text(req.Title), m.JSON(req.Initial)
	for name, v := range req.Placeholders {
		redacted, found, err := f.redact(m, v)
		if err != nil {
			return err
		}
		if found { // the prompt's key already has a digest of this length
			redacted.Canonical, redacted.Local = v.Canonical[:min(len(v.Canonical), 16)], v.Local
		}
		req.Placeholders[name] = redacted
	}
	return nil
}

// storeValue stores a value for other executions. If it contains a secret, users see a redacted
// value and tasks receive an encrypted copy.
func (e *execution) storeValue(ctx context.Context, v *pyexec.Value) (state.Value, error) {
	m := e.mask.Load()
	if m == nil {
		return e.a.Values.toState(ctx, v)
	}
	visible, found, err := e.a.Values.redact(m, *v)
	if err != nil {
		return state.Value{}, err
	}
	split := splitExtras(*v)
	if !found {
		exposed, err := e.a.Values.graphExposesSecret(m, split)
		if err != nil {
			return state.Value{}, err
		}
		if !exposed {
			return e.a.Values.toState(ctx, v)
		}
		visible = split.own // with its keys, which must not depend on other arguments
	}
	payload := mask.Original{Secrets: m.Secrets()}
	if payload.Text, err = e.a.Values.readJSON(v); err != nil {
		return state.Value{}, err
	}
	if payload.Exact, err = e.a.Values.exactPickle(split); err != nil {
		return state.Value{}, err
	}
	data, err := json.Marshal(payload)
	if err != nil {
		return state.Value{}, err
	}
	if found {
		split.dropWholePickle(payload.Text)
	}
	out, err := e.a.Values.toState(ctx, &visible)
	if err == nil {
		err = e.a.Values.appendExtras(ctx, &out, split)
	}
	if err == nil && found {
		err = e.a.Values.joinParts(ctx, &out)
	}
	if err != nil {
		return state.Value{}, err
	}
	out.Holds = state.NewHolds(v.Holds)
	vault := e.a.vault.Load()
	inner, err := e.a.Values.StoreJSON(ctx, vault.Seal("", "value", string(data)))
	out.Sealed = &inner
	if found && !containsSecret(m.Whole(), payload.Text, v.Pickled) {
		// Recorded calls and cache entries with such a value have its ordinary keys.
		out.Key = cmp.Or(v.Key, fmt.Sprintf("%x", sha256.Sum256(payload.Text)))
		out.Canonical = v.Canonical
		out.Local = v.Local
	} else if found {
		out.Key = vault.Digest(v.Key + string(payload.Text))
		if v.Canonical != "" {
			key, fields := state.SplitCanonical(v.Canonical)
			if hash, ok := strings.CutPrefix(fields, state.MigratedPrefix); ok { // it covers the secret too
				fields = state.MigratedPrefix + vault.Digest(hash)
			}
			out.Canonical, out.Local = strings.TrimSpace(vault.Digest(key)+" "+fields), v.Local
		}
	}
	return out, err
}

// loadValue converts a stored value to the form that the function receives. From then on, its
// secrets are redacted from everything that this execution reports.
func (e *execution) loadValue(ctx context.Context, v *state.Value) (pyexec.Value, error) {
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
	plaintext, err := e.a.vault.Load().Open("", "value", data)
	if err != nil {
		return out, fmt.Errorf("cannot read a value that contains a secret: %w", err)
	}
	var payload mask.Original
	if err := json.Unmarshal([]byte(plaintext), &payload); err != nil {
		return out, fmt.Errorf("cannot read a value that contains a secret: %w", err)
	}
	e.addSecrets(payload.Secrets...)
	references := out.References
	out = pyexec.Inline(payload.Text)
	out.Pickled, out.References, out.Secret = payload.Exact, references, true
	return out, nil
}

// addSecrets adds to the secrets that are redacted from everything that the execution reports.
func (e *execution) addSecrets(secrets ...string) {
	for {
		m := e.mask.Load()
		if e.mask.CompareAndSwap(m, m.With(secrets...)) {
			return
		}
	}
}
