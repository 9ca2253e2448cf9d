package values

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Scope stores and loads the values of one execution or poll, and tracks the secrets that its
// process has received. It is safe for concurrent use, and must not be copied.
type Scope struct {
	Store Store
	// Vault returns the keys that encrypt values with secrets. They may change at any time.
	Vault func() *vault.Vault

	mask atomic.Pointer[mask.Masker]
}

// Mask returns the masker for the secrets so far. It is nil, which masks nothing, if there are none.
func (s *Scope) Mask() *mask.Masker { return s.mask.Load() }

// UseSecrets returns secrets as environment variables, and redacts them from then on. getenv looks
// up the secrets that the mesh does not have. Nil means os.Getenv.
func (s *Scope) UseSecrets(secrets []wire.Secret, getenv func(name string) string) (map[string]string, error) {
	if getenv == nil {
		getenv = os.Getenv
	}
	values, err := wire.SecretValues(secrets, getenv)
	for _, value := range values {
		s.addSecrets(value)
	}
	return values, err
}

// StoreValue stores a value for other executions. If it contains a secret, users see a redacted
// value and tasks receive an encrypted copy.
func (s *Scope) StoreValue(ctx context.Context, v *protocol.Value) (state.Value, error) {
	m := s.mask.Load()
	if m == nil {
		return s.Store.ToState(ctx, v)
	}
	visible, found, err := s.Store.Redact(m, *v)
	if err != nil {
		return state.Value{}, err
	}
	split := splitExtras(*v)
	if !found {
		exposed, err := s.Store.graphExposesSecret(m, split)
		if err != nil {
			return state.Value{}, err
		}
		if !exposed {
			return s.Store.ToState(ctx, v)
		}
		visible = split.own // with its keys, which must not depend on other arguments
	}
	payload := mask.Original{Secrets: m.Secrets()}
	if payload.Text, err = s.Store.readJSON(v); err != nil {
		return state.Value{}, err
	}
	if payload.Exact, err = s.Store.exactPickle(split); err != nil {
		return state.Value{}, err
	}
	data, err := json.Marshal(payload)
	if err != nil {
		return state.Value{}, err
	}
	if found {
		split.dropWholePickle(payload.Text)
	}
	out, err := s.Store.ToState(ctx, &visible)
	if err == nil {
		err = s.Store.appendExtras(ctx, &out, split)
	}
	if err == nil && found {
		err = s.Store.joinParts(ctx, &out)
	}
	if err != nil {
		return state.Value{}, err
	}
	out.Holds = state.NewHolds(v.Holds)
	vault := s.Vault()
	inner, err := s.Store.StoreJSON(ctx, vault.Seal("", "value", string(data)))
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

// LoadValue converts a stored value to the form that the function receives. From then on, its
// secrets are redacted from everything that the process reports.
func (s *Scope) LoadValue(ctx context.Context, v *state.Value) (protocol.Value, error) {
	out, err := s.Store.ToPython(ctx, v)
	if v.Sealed == nil || err != nil {
		return out, err
	}
	data := v.Sealed.Data
	if v.Sealed.BlobKey != "" {
		path, err := s.Store.Blobs.Path(ctx, v.Sealed.BlobKey)
		if err == nil {
			data, err = os.ReadFile(path)
		}
		if err != nil {
			return out, fmt.Errorf("failed to download blob: %w", err)
		}
	}
	plaintext, err := s.Vault().Open("", "value", data)
	if err != nil {
		return out, fmt.Errorf("cannot read a value that contains a secret: %w", err)
	}
	var payload mask.Original
	if err := json.Unmarshal([]byte(plaintext), &payload); err != nil {
		return out, fmt.Errorf("cannot read a value that contains a secret: %w", err)
	}
	s.addSecrets(payload.Secrets...)
	references := out.References
	out = protocol.Inline(payload.Text)
	out.Pickled, out.References, out.Secret = payload.Exact, references, true
	return out, nil
}

// addSecrets adds to the secrets that are redacted from everything that the process reports.
func (s *Scope) addSecrets(secrets ...string) {
	for {
		m := s.mask.Load()
		if s.mask.CompareAndSwap(m, m.With(secrets...)) {
			return
		}
	}
}
