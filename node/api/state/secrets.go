package state

import (
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

const (
	// minSecretLength is the minimum length of a secret, in characters. Shorter strings are likely
	// to occur in normal output, which would then be masked.
	minSecretLength = 8
	// MaxSecretBytes is the maximum size of a secret: Linux limits an environment variable to 128
	// KiB, and the state is held in memory.
	MaxSecretBytes = 32 << 10
)

func Secrets(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Secret, error) {
	id := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, id)
	if err != nil {
		return nil, err
	}
	return newSecretsDoc(snap.View, id, s.Secrets.CanOpen), nil
}

func newSecretsDoc(v *state.View, workspace string, canOpen func([]byte) bool) map[string]apitype.Secret {
	doc := map[string]apitype.Secret{}
	for w := range v.Lineage(workspace) {
		for secret := range v.Secrets(w.ID) {
			if _, shadowed := doc[secret.Name]; !shadowed {
				doc[secret.Name] = apitype.Secret{WorkspaceID: w.ID, SetAt: secret.SetAt, SetBy: apitype.OrNil(secret.SetBy), Locked: !canOpen(secret.Sealed)}
			}
		}
	}
	for _, needed := range uninheritedSecrets(v, workspace, v.Workspace(workspace).Base, currentCodes(v, workspace)) {
		if secret, exists := doc[needed.Name]; exists {
			secret.NeededBy = &needed
			doc[needed.Name] = secret
		}
	}
	return doc
}

func SetSecret(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SetSecretRequest) error {
	q := &auth.SetSecret{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, By: base.PrincipalFromContext(r.Context()).Label()}
	checkSecretName(b, req.Name)
	if !b.Has("value") || !b.Failed("value") {
		if problem := secretProblem(req.Value); problem != "" {
			b.Reject("value", "invalid", problem)
		}
	}
	if err := b.Err(); err != nil {
		return err
	}
	q.Sealed = s.Secrets.Seal(q.Workspace, q.Name, req.Value)
	if err := s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID); err != nil {
		return err
	}
	s.Modules.AwaitEnv(r.Context(), q.Workspace) // a module that lacked the secret can then be submitted
	return nil
}

func DeleteSecret(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.DeleteSecretRequest) error {
	q := &auth.DeleteSecret{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name}
	checkSecretName(b, req.Name)
	if err := b.Err(); err != nil {
		return err
	}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}

// checkSecretName validates the name of a secret.
func checkSecretName(b *fields.Object, name string) {
	switch {
	case b.Failed("name"):
	case !auth.ValidSecret(name):
		b.Reject("name", "invalid", "a secret becomes an environment variable: its name must consist of letters, digits and _, and must not start with a digit")
	case strings.HasPrefix(name, "COFLUX_"):
		b.Reject("name", "invalid", "names that start with COFLUX_ are reserved for coflux-node settings")
	}
}

// secretProblem returns the reason that value is not a valid secret, or "" if it is valid.
func secretProblem(value string) string {
	switch {
	case utf8.RuneCountInString(value) < minSecretLength:
		return fmt.Sprintf("a secret must be at least %d characters long: a shorter string may also occur in normal output, which would then be masked", minSecretLength)
	case len(value) > MaxSecretBytes:
		return fmt.Sprintf(
			"a secret can be at most %d KiB, because it becomes an environment variable",
			MaxSecretBytes>>10,
		)
	case strings.Contains(value, "\x00"):
		return "a secret cannot contain a NUL character, because it becomes an environment variable"
	}
	return ""
}
