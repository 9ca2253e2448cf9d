package agent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sync/errgroup"
)

// defaultInline is the default maximum size, in bytes, of a value stored in the state; larger
// values become blobs. AdapterInline is the size for third-party adapters, as in Coflux 0.11, and
// MaxInline is the largest that can be configured.
const (
	defaultInline = 4 << 10
	AdapterInline = 100
	MaxInline     = 32 << 10
)

// maxKey and maxPickled limit, in bytes, the data that adapters send with a value in addition to
// its JSON.
const (
	maxKey     = 64
	maxPickled = 4 << 10
)

// BlobStore stores values that are too large for the state. node/storage/blob implements it.
type BlobStore interface {
	// Put stores a blob on enough nodes before it returns.
	Put(ctx context.Context, r io.Reader) (key string, size int64, err error)
	// PutFile is like Put for a whole file. It may adopt a file that the user with the ID owner has
	// offered, instead of copying it.
	PutFile(ctx context.Context, f *os.File, owner int) (key string, size int64, err error)
	// Path returns the path of a local read-only file with the blob's content, fetching it if
	// necessary.
	Path(ctx context.Context, key string) (string, error)
	// Hold protects blobs from garbage collection for a while, as Put does. It returns
	// blob.ErrNotFound if one of them does not exist.
	Hold(ctx context.Context, keys []string) error
}

// Values converts values between Python's representation and the state's.
type Values struct {
	Blobs  BlobStore
	Inline int           // bytes; 0 = defaultInline
	User   *confine.User // the user whose permissions apply when accessing executions' files
}

// limit returns the maximum size, in bytes, of a value stored in the state.
func (v Values) limit() int { return cmp.Or(v.Inline, defaultInline) }

// StoreJSON stores JSON-encoded data as a value.
func (v Values) StoreJSON(ctx context.Context, data []byte) (state.Value, error) {
	if len(data) <= v.limit() {
		return state.Value{Data: data}, nil
	}
	key, size, err := v.Blobs.Put(ctx, bytes.NewReader(data))
	if err != nil {
		return state.Value{}, fmt.Errorf("store a value of %d bytes: %w", len(data), err)
	}
	return state.Value{BlobKey: key, Size: size}, nil
}

// toState stores a Python value and returns it as a state.Value.
func (v Values) toState(ctx context.Context, in *pyexec.Value) (out state.Value, err error) {
	switch in.Type {
	case "inline":
		out, err = v.StoreJSON(ctx, orNull(in.Value))
	case "file":
		out, err = v.storeFile(ctx, in.Path)
	default:
		return state.Value{Data: []byte("null")}, nil // Coflux 0.11 also treats an unknown type as None
	}
	if err != nil {
		return state.Value{}, err
	}
	out.Key, out.Pickle, out.Canonical, out.Local = in.Key, in.Pickled, in.Canonical, in.Local
	out.Holds = state.NewHolds(in.Holds)
	if len(in.Key) > maxKey || len(in.Canonical) > 2*maxKey || len(in.Pickled) > maxPickled {
		return state.Value{}, fmt.Errorf("a value's key exceeds %d bytes, or its pickled form exceeds %d bytes", maxKey, maxPickled)
	}
	isFragment := func(raw json.RawMessage) bool { return bytes.HasPrefix(raw, []byte(`["fragment"`)) }
	out.References, err = convertReferences(ctx, in.References, isFragment, func(ctx context.Context, i int) (state.Reference, error) {
		ref, err := v.parseReference(ctx, in.References[i])
		if err != nil {
			return ref, fmt.Errorf("reference %d: %w", i, err)
		}
		return ref, nil
	})
	if err != nil {
		return state.Value{}, err
	}
	if n := len(out.References); n > 0 && out.References[n-1].Layout().Graph {
		out.Pickle = "" // it was sent only to be checked for secrets
	}
	return out, nil
}

// maxParallelFragments is the number of a value's fragments that are stored or fetched concurrently.
const maxParallelFragments = 8

// convertReferences calls convert with the index of each reference, and returns the results in
// order. The calls are concurrent if there are several fragments, since those wait for I/O.
func convertReferences[In, Out any](ctx context.Context, in []In, isFragment func(In) bool, convert func(context.Context, int) (Out, error)) (_ []Out, err error) {
	if len(in) == 0 {
		return nil, nil
	}
	out := make([]Out, len(in))
	var fragments []int
	for i := range in {
		if len(in) > 1 && isFragment(in[i]) {
			fragments = append(fragments, i)
		} else if out[i], err = convert(ctx, i); err != nil {
			return nil, err
		}
	}
	if len(fragments) == 0 {
		return out, nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelFragments)
	for _, i := range fragments {
		group.Go(func() (err error) {
			out[i], err = convert(ctx, i)
			return err
		})
	}
	return out, group.Wait()
}

// owner returns the ID of the user that owns the files of executions.
func (v Values) owner() int {
	if v.User == nil {
		return os.Geteuid()
	}
	return v.User.UID
}

func (v Values) storeFile(ctx context.Context, path string) (state.Value, error) {
	f, err := v.User.Open(path)
	if err != nil {
		return state.Value{}, fmt.Errorf("open a value's file: %w", err)
	}
	defer f.Close()
	head := make([]byte, v.limit()+1)
	n, err := io.ReadFull(f, head)
	if err == io.ErrUnexpectedEOF || err == io.EOF {
		return state.Value{Data: orNull(head[:n])}, nil
	}
	if err != nil {
		return state.Value{}, fmt.Errorf("read a value's file: %w", err)
	}
	key, size, err := v.Blobs.PutFile(ctx, f, v.owner())
	if err != nil {
		return state.Value{}, fmt.Errorf("store a value: %w", err)
	}
	return state.Value{BlobKey: key, Size: size}, nil
}

func orNull(data []byte) []byte {
	if len(bytes.TrimSpace(data)) == 0 {
		return []byte("null")
	}
	return data
}

// maxMetadata is the maximum size of a fragment's metadata, in bytes.
const maxMetadata = 4 << 10

// storeFragment stores the bytes of a fragment as a blob.
func (v Values) storeFragment(ctx context.Context, in pyexec.Fragment) (state.Reference, error) {
	if len(in.Metadata) > maxMetadata || len(in.Format) > maxMetadata {
		return state.Reference{}, fmt.Errorf("a fragment's format or metadata exceeds %d bytes", maxMetadata)
	}
	if string(in.Metadata) == "null" {
		in.Metadata = nil
	}
	f, err := v.User.Open(in.Path)
	if err != nil {
		return state.Reference{}, fmt.Errorf("open a fragment's file: %w", err)
	}
	defer f.Close()
	key, size, err := v.Blobs.PutFile(ctx, f, v.owner())
	if err != nil {
		return state.Reference{}, fmt.Errorf("store a fragment: %w", err)
	}
	return state.Reference{Kind: "fragment", Format: in.Format, BlobKey: key, Size: size, Metadata: in.Metadata}, nil
}

// parseReference parses a reference as Python sends it: an array that begins with its kind.
func (v Values) parseReference(ctx context.Context, raw json.RawMessage) (state.Reference, error) {
	if f, ok := pyexec.ParseFragment(raw); ok {
		return v.storeFragment(ctx, f)
	}
	var parts []json.RawMessage
	var kind, id string
	if json.Unmarshal(raw, &parts) != nil || len(parts) < 2 || json.Unmarshal(parts[0], &kind) != nil {
		return state.Reference{}, fmt.Errorf("%s is not a reference", raw)
	}
	if kind == "fragment" {
		return state.Reference{}, fmt.Errorf("%s is not a fragment: expected format, path, size and metadata", raw)
	}
	if kind != state.KindExecution && kind != state.KindInput && kind != state.KindAsset {
		return state.Reference{}, fmt.Errorf("unknown reference kind %q", kind)
	}
	if json.Unmarshal(parts[1], &id) != nil || id == "" {
		return state.Reference{}, fmt.Errorf("%s has no %s id", raw, kind)
	}
	ref := state.Reference{Kind: kind, ID: id}
	switch {
	case kind == state.KindExecution && len(parts) >= 4:
		_ = json.Unmarshal(parts[2], &ref.Module) // only the id matters
		_ = json.Unmarshal(parts[3], &ref.Target)
	case kind == state.KindAsset && len(parts) >= 5: // the scheduler has these fields, but a log line needs its own copy
		_ = json.Unmarshal(parts[2], &ref.Name)
		_ = json.Unmarshal(parts[3], &ref.Count)
		_ = json.Unmarshal(parts[4], &ref.Size)
	}
	return ref, nil
}

func (v Values) toPython(ctx context.Context, in *state.Value) (pyexec.Value, error) {
	out := pyexec.Inline(in.Data)
	if in.BlobKey != "" {
		path, err := v.Blobs.Path(ctx, in.BlobKey)
		if err != nil {
			return pyexec.Value{}, fmt.Errorf("failed to download blob: %w", err)
		}
		out = pyexec.Value{Type: "file", Format: "json", Path: path}
	}
	out.Pickled = in.Pickle
	isFragment := func(r state.Reference) bool { return r.Kind == "fragment" }
	references, err := convertReferences(ctx, in.References, isFragment, func(ctx context.Context, i int) (json.RawMessage, error) {
		return v.referenceToPython(ctx, in.References[i])
	})
	if err != nil {
		return pyexec.Value{}, err
	}
	out.References = references
	return out, nil
}

func (v Values) referenceToPython(ctx context.Context, r state.Reference) (json.RawMessage, error) {
	if r.Kind != "fragment" {
		return encodeReference(r)
	}
	path, err := v.Blobs.Path(ctx, r.BlobKey)
	if err != nil {
		return nil, fmt.Errorf("failed to download blob: %w", err)
	}
	return pyexec.Fragment{Format: r.Format, Path: path, Size: r.Size, Metadata: r.Metadata}.Reference()
}

// encodeReference encodes a reference to an execution, input or asset for Python.
func encodeReference(r state.Reference) (json.RawMessage, error) {
	switch r.Kind {
	case state.KindInput:
		return json.Marshal([]string{r.Kind, r.ID})
	case state.KindAsset:
		var name *string
		if r.Name != "" {
			name = &r.Name
		}
		return json.Marshal([]any{r.Kind, r.ID, name, r.Count, r.Size})
	}
	return json.Marshal([]string{r.Kind, r.ID, r.Module, r.Target})
}

// toJournal stores a value of a log line. References remain arrays, and a fragment's reference has
// the blob key in place of the file path.
func (v Values) toJournal(ctx context.Context, in *pyexec.Value) (journal.Value, error) {
	stored, err := v.toState(ctx, in)
	if err != nil {
		return journal.Value{}, err
	}
	out := journal.Value{Type: "raw", Data: stored.Data}
	if stored.BlobKey != "" {
		out = journal.Value{Type: "blob", Key: stored.BlobKey, Size: stored.Size}
	}
	var references []json.RawMessage
	for _, r := range stored.References {
		raw, err := encodeReference(r)
		if r.Kind == "fragment" {
			raw, err = pyexec.Fragment{Format: r.Format, Path: r.BlobKey, Size: r.Size, Metadata: r.Metadata}.Reference()
		}
		if err != nil {
			return journal.Value{}, err
		}
		references = append(references, raw)
	}
	if len(references) > 0 {
		out.References, err = json.Marshal(references)
	}
	return out, err
}

// resultToState converts a result without a value to a state.Result.
func resultToState(r pyexec.Result) state.Result {
	if r.Timeout {
		return state.Result{Type: state.ResultTimeout}
	}
	if r.Error == nil {
		return state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("null")}}
	}
	out := &state.Error{Type: r.Error.Type, Message: r.Error.Message, Retryable: r.Error.Retryable, Crashed: r.Error.Crashed, Pickle: r.Error.Pickled}
	for _, f := range r.Error.Frames {
		out.Frames = append(out.Frames, state.Frame(f))
	}
	result := state.Result{Type: state.ResultError, Error: truncateError(out)}
	if r.Error.Shortage == confine.ResourceDisk {
		result.Reason = state.ReasonFilledDisk.Text()
	}
	switch state.ErrorKind(r.Error.Kind) {
	case state.ErrorEffectUnknown:
		result.Reason = state.ReasonEffectUnknown.Text()
	case state.ErrorEffectRefused:
		result.Reason = state.ReasonEffectRefused.Text()
	}
	return result
}

// These constants limit the size of an error in the state.
const (
	maxErrorText   = 16 << 10
	maxErrorFrames = 60
)

// truncateError shortens an error that is too large for the state, keeping both ends of the message
// and of the traceback.
func truncateError(e *state.Error) *state.Error {
	e.Type, e.Message = truncateMiddle(e.Type, 1<<10), truncateMiddle(e.Message, maxErrorText)
	if len(e.Pickle) > maxErrorText {
		e.Pickle = "" // useless if truncated
	}
	if n := len(e.Frames); n > maxErrorFrames {
		half := maxErrorFrames / 2
		gap := state.Frame{Name: fmt.Sprintf("... %d frames omitted ...", n-maxErrorFrames)}
		e.Frames = append(append(append([]state.Frame{}, e.Frames[:half]...), gap), e.Frames[n-half:]...)
	}
	for i := range e.Frames {
		f := &e.Frames[i]
		f.File, f.Name, f.Code = truncateMiddle(f.File, 1<<10), truncateMiddle(f.Name, 1<<10), truncateMiddle(f.Code, 1<<10)
	}
	return e
}

func truncateMiddle(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return fmt.Sprintf("%s ... (%d bytes omitted) ... %s", s[:n/2], len(s)-n, s[len(s)-n/2:])
}

// errorToPython converts an error to the form that the callers of the failed execution receive.
func errorToPython(e *state.Error) *pyexec.Error {
	if e == nil {
		return nil
	}
	out := &pyexec.Error{Type: e.Type, Message: e.Message, Crashed: e.Crashed, Retryable: e.Retryable, Pickled: e.Pickle, Location: e.Location}
	for _, f := range e.Frames {
		out.Frames = append(out.Frames, pyexec.Frame(f))
	}
	return out
}

// outcome converts a result to the form that a waiting function receives.
func (e *execution) outcome(winner int, r *state.Result) (*pyexec.Outcome, error) {
	out := &pyexec.Outcome{Winner: winner}
	switch r.Type {
	case state.ResultValue:
		value, err := e.loadValue(e.ctx, r.Value)
		if err != nil {
			return nil, err
		}
		out.Status, out.Value = pyexec.StatusOK, &value
	case state.ResultError:
		out.Status = pyexec.StatusError
		out.Error = errorToPython(r.Error)
	case state.ResultTimeout, state.ResultAbandoned:
		out.Status = pyexec.StatusTimeout
		if r.Type == state.ResultAbandoned {
			out.Status = pyexec.StatusAbandoned
		}
		if r.Reason != "" {
			out.Error = &pyexec.Error{Message: r.Reason}
		}
	case state.ResultCancelled:
		out.Status = pyexec.StatusCancelled
		if r.ReasonCode() == state.ReasonExpired {
			out.Error = &pyexec.Error{Message: r.Reason}
		}
	default:
		return nil, fmt.Errorf("this version does not support outcome type %d", r.Type)
	}
	return out, nil
}
