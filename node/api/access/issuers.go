package access

import (
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func Issuers(s *base.Service, w http.ResponseWriter, r *http.Request) ([]apitype.Issuer, error) {
	snap, err := s.Read(w, r)
	if err != nil {
		return nil, err
	}
	doc := []apitype.Issuer{}
	for i := range snap.View.Issuers() {
		entry := apitype.Issuer{URL: i.URL, Audiences: append([]string{}, i.Audiences...), ClientID: apitype.OrNil(i.ClientID), Project: apitype.OrNil(i.Project), FixedKeys: i.StaticKeys, CreatedAt: i.CreatedAt / 1000}
		for _, g := range i.Grants {
			entry.Grants = append(entry.Grants, apitype.Grant(g))
		}
		doc = append(doc, entry)
	}
	slices.SortFunc(doc, func(a, b apitype.Issuer) int { return strings.Compare(a.URL, b.URL) })
	return doc, nil
}

// AddIssuer adds an issuer. Unless the request supplies the keys, it fetches them from the
// provider, so that a wrong URL is detected immediately.
func AddIssuer(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.AddIssuerRequest) error {
	q := &auth.AddIssuer{URL: req.URL, ClientID: req.ClientID, Audiences: req.Audiences}
	for _, g := range req.Grants {
		if len(g.Workspaces) == 0 {
			g.Workspaces = []string{query.AllWorkspaces}
		}
		q.Grants = append(q.Grants, state.Grant(g))
	}
	var err error
	if q.Project, err = s.NamedProject(r); err != nil {
		return err
	}
	if err := openid.CheckURL(q.URL); err != nil {
		return base.Invalid("url", "invalid", err.Error())
	}
	if q.Fixed = req.Keys != nil; q.Fixed {
		q.Keys, err = openid.ParseKeys(req.Keys)
	} else {
		q.Keys, err = s.Providers.Keys(r.Context(), q.URL)
	}
	if err != nil {
		e := base.Invalid("keys", "invalid", err.Error())
		e.Hint = "check the URL; if this node cannot reach the issuer, provide its keys in a file"
		return e
	}
	if req.ClientSecret != "" {
		q.ClientSecret = s.Secrets.Seal("", issuerSecret(q.URL), req.ClientSecret)
	}
	if err := changeIssuers(s, w, r, q); err != nil {
		return err
	}
	s.Providers.MarkStored(q.URL)
	return nil
}

// issuerSecret returns the name under which an issuer's client secret is encrypted.
func issuerSecret(url string) string { return "issuer " + url }

func RemoveIssuer(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RemoveIssuerRequest) error {
	q := &auth.RemoveIssuer{URL: req.URL}
	snap, err := s.Read(w, r)
	if err != nil {
		return err
	}
	if snap.View.IssuerByURL(q.URL) == nil {
		e := base.NotFound("issuer", q.URL)
		e.Hint = "'coflux issuers list' shows the existing issuers"
		return e
	}
	return changeIssuers(s, w, r, q)
}

func changeIssuers(s *base.Service, w http.ResponseWriter, r *http.Request, q core.RequestFor[core.NoResponse]) error {
	if _, err := s.DecideAsCaller(w, r, q); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}
