package access

import (
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Tokens lists the valid tokens that the caller could have created.
func Tokens(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Token, error) {
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	return tokensDoc(snap.View, base.PrincipalFromContext(r.Context()), time.Now().UnixMilli()), nil
}

func tokensDoc(v *state.View, principal core.Principal, now int64) map[string]apitype.Token {
	doc := map[string]apitype.Token{}
	for t := range v.Tokens() {
		if !t.Valid(now) || slices.ContainsFunc(t.Workspaces, func(p string) bool { return !principal.CanAccess(t.Project, p) }) {
			continue
		}
		entry := apitype.Token{ID: t.ID, ExternalID: t.ID, Name: apitype.OrNil(t.Name), Role: t.Role, Project: apitype.OrNil(t.Project),
			Workspaces: t.Workspaces, CreatedAt: t.CreatedAt / 1000, CreatedBy: values.NewActor(v, t.CreatedBy)}
		if t.ExpiresAt != 0 {
			expiresAt := t.ExpiresAt / 1000
			entry.ExpiresAt = &expiresAt
		}
		doc[t.ID] = entry
	}
	return doc
}

// CreateToken responds with a new token, which is revealed only here. Omitted fields default to the
// caller's own, except the role, which defaults to "submit".
func CreateToken(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CreateTokenRequest) (*apitype.CreateTokenResponse, error) {
	principal := base.PrincipalFromContext(r.Context())
	q := &auth.CreateToken{Name: req.Name, Role: core.RoleSubmit, Project: principal.Project, Workspaces: slices.Clone(principal.Workspaces)}
	if b.Has("role") {
		q.Role = req.Role
	}
	b.Field("workspaces", &q.Workspaces) // overrides the caller's workspaces
	if req.ExpiresAt < 0 || req.ExpiresAt > 1<<40 {
		b.Invalid("expiresAt", "a Unix time in seconds, or 0 for never")
	}
	q.ExpiresAt = req.ExpiresAt * 1000
	if err := b.Err(); err != nil {
		return nil, err
	}
	if projectName, err := s.NamedProject(r); err != nil {
		return nil, err
	} else if projectName != "" {
		if q.Project, err = s.ProjectOf(r); err != nil {
			return nil, err
		}
	}
	token := trust.NewToken(trust.APIPrefix, s.MeshFingerprints()[0])
	q.Hash = token.Hash()
	reply, err := s.DecideAsCaller(w, r, q)
	if err != nil {
		return nil, err
	}
	if err := s.WaitApplied(r.Context(), w); err != nil {
		return nil, err
	}
	return &apitype.CreateTokenResponse{Token: token.Text(), TokenID: reply.TokenID, ExternalID: reply.TokenID}, nil
}

func RevokeToken(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RevokeTokenRequest) error {
	q := &auth.RevokeToken{Token: req.ExternalID}
	if _, err := s.DecideAsCaller(w, r, q); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}
