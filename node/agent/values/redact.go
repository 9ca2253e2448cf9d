package values

import (
	"encoding/base64"
	"fmt"
	"io"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Redact returns a value with its secrets masked, which Scope.StoreValue stores for display. found
// reports whether it contained a secret.
func (f Store) Redact(m *mask.Masker, v protocol.Value) (redacted protocol.Value, found bool, err error) {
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
	redacted, v = protocol.Inline(masked), splitExtras(v).own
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
func (f Store) readJSON(v *protocol.Value) ([]byte, error) {
	if v.Type != "file" {
		return v.Value, nil
	}
	return f.read(v.Path)
}

// maxScanBytes is the maximum size, in bytes, of a file that is scanned for secrets, because it is
// held in memory.
const maxScanBytes = 256 << 20

// read returns the contents of a file named by a task, with the permissions of the task's user.
func (f Store) read(path string) ([]byte, error) {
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
func pickleFragment(v *protocol.Value) (protocol.Fragment, bool) {
	if n := len(v.References); n > 0 {
		f, ok := protocol.ParseFragment(v.References[n-1])
		return f, ok && f.Format == state.FormatValuePickle
	}
	return protocol.Fragment{}, false
}

// pickleHasSecret reports whether a base64-encoded pickle contains a secret.
func pickleHasSecret(m *mask.Masker, pickled string) bool {
	raw, err := base64.StdEncoding.DecodeString(pickled)
	return err == nil && m.ContainsSecret(string(raw))
}

// RedactError masks the secrets in an error. The pickled form is dropped if it contains a secret,
// because the text is enough to re-raise the error.
func RedactError(m *mask.Masker, e *protocol.Error) *protocol.Error {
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

// RedactPrompt masks the secrets in a prompt.
func (f Store) RedactPrompt(m *mask.Masker, req *protocol.InputRequest) error {
	if m == nil {
		return nil
	}
	req.Template, req.Title, req.Initial = m.Text(req.Template), m.Text(req.Title), m.JSON(req.Initial)
	for name, v := range req.Placeholders {
		redacted, found, err := f.Redact(m, v)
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
