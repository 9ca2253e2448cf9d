package base

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// tokenGuard refuses a bundle with a live token to callers who could gain access by it. It wraps the
// blob store, so that it covers every route, joined keys, and bundles passed as arguments.
type tokenGuard struct {
	Blobs
	s *Service
}

// Open implements Blobs.
func (g tokenGuard) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	if err := g.Check(ctx, key); err != nil {
		return nil, 0, err
	}
	return g.Blobs.Open(ctx, key)
}

// Hold implements Blobs.
func (g tokenGuard) Hold(ctx context.Context, keys []string) error {
	err := g.Blobs.Hold(ctx, keys)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = g.Check(ctx, keys[i])
	}
	return err
}

func (g tokenGuard) Check(ctx context.Context, key string) error {
	if PrincipalFromContext(ctx).Allows(core.RoleWorker) {
		return nil
	}
	found, err := g.credentials(ctx, key)
	if err != nil || len(found) == 0 {
		return err
	}
	snap, err := g.s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	if len(g.s.liveTokens(snap.View, found)) == 0 {
		return nil
	}
	return &apitype.Error{Code: core.CodeForbidden, Message: "this code contains a token of this mesh, so downloading it requires the worker or admin role",
		Hint: "ask a mesh administrator to revoke that token; 'coflux doctor' names it"}
}

// hasNoTokens reports whether none of the blobs is a bundle that may have a token. Only then may they
// be joined under a hash, which anyone can download: a client can put a joined key into a value.
func (g tokenGuard) hasNoTokens(ctx context.Context, keys []string) bool {
	return !slices.ContainsFunc(keys, func(key string) bool {
		found, err := g.credentials(ctx, key)
		return err != nil || len(found) > 0
	})
}

const (
	// maxScannedBundles is the number of bundles that are not scanned again.
	maxScannedBundles = 4096
	// maxUnlistedBundleBytes is the size up to which a blob is scanned even if no deployment has it.
	// The bundle of a removed version stays for a while.
	maxUnlistedBundleBytes = 256 << 20
)

// credentials returns what may be credentials in a blob, if it is a bundle.
func (g tokenGuard) credentials(ctx context.Context, key string) ([]bundle.Credentials, error) {
	if found, ok := g.s.bundleScans.Get(key); ok {
		return found, nil
	}
	content, size, err := g.Blobs.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	defer context.AfterFunc(ctx, func() { content.Close() })()
	if size > maxUnlistedBundleBytes {
		if snap, err := g.s.State.Read(ctx, false); err != nil || !isDeployed(snap.View, key) {
			return nil, err
		}
	}
	found, err := bundle.FindCredentials(content)
	if err == nil {
		g.s.bundleScans.Add(key, found)
	}
	return found, err
}

func isDeployed(v *state.View, key string) bool {
	for d := range v.AllDeployments() {
		if slices.ContainsFunc(slices.Collect(v.Versions(d)), func(version *state.DeployedVersion) bool { return version.BlobKey == key }) {
			return true
		}
	}
	return false
}

// liveTokens returns the tokens among credentials that grant access now. It sets only the fields that
// describe the token and its file.
func (s *Service) liveTokens(v *state.View, found []bundle.Credentials) (live []apitype.DeployedToken) {
	now := max(v.Time(), time.Now().UnixMilli())
	for _, file := range found {
		if slices.ContainsFunc(slices.Concat(file.Tokens, file.Assigned), s.isSuperToken) {
			live = append(live, apitype.DeployedToken{File: file.Path, Kind: apitype.TokenKindSuper})
		}
		for _, text := range file.Tokens {
			for _, token := range trust.FindTokens([]byte(text)) {
				doc := apitype.DeployedToken{File: file.Path}
				if row := v.TokenByHash(token.Hash()); row != nil && row.Valid(now) {
					doc.Kind, doc.TokenID = apitype.TokenKindAPI, row.ID
				} else if row := v.JoinToken(token.Hash()); row != nil && now < row.ExpiresAt && len(row.Machines) < row.MaxUses {
					doc.Kind = apitype.TokenKindJoin
				} else if s.IsSignedToken != nil && s.IsSignedToken(token) {
					doc.Kind = apitype.TokenKindAdmin
				} else {
					continue
				}
				live = append(live, doc)
			}
		}
	}
	return live
}

// bundleScanTimeout is how long a request for diagnostics spends on bundles. The next one continues
// with those that are left.
const bundleScanTimeout = 4 * time.Second

// DeployedTokens returns the live tokens in the deployed code of some workspaces, and the number of
// versions that were not checked.
func (s *Service) DeployedTokens(ctx context.Context, v *state.View, workspaces map[string]apitype.Workspace) (tokens []apitype.DeployedToken, unchecked int) {
	ctx, cancel := context.WithTimeout(ctx, bundleScanTimeout)
	defer cancel()
	tokens = []apitype.DeployedToken{}
	for d := range v.AllDeployments() {
		w, visible := workspaces[d.Workspace]
		if !visible {
			continue
		}
		for _, version := range slices.Backward(slices.Collect(v.Versions(d))) {
			found, err := s.Guard.credentials(ctx, version.BlobKey)
			if err != nil {
				unchecked++
			}
			for _, token := range s.liveTokens(v, found) {
				token.Workspace, token.Deployment = w.Name, d.Name
				i := slices.IndexFunc(tokens, func(t apitype.DeployedToken) bool {
					return cmp.Or(cmp.Compare(t.Workspace, w.Name), cmp.Compare(t.Deployment, d.Name), cmp.Compare(t.File, token.File), cmp.Compare(t.Kind+t.TokenID, token.Kind+token.TokenID)) == 0
				})
				if i < 0 {
					i, tokens = len(tokens), append(tokens, token)
				}
				tokens[i].Versions = slices.Compact(append(tokens[i].Versions, version.Number))
			}
		}
	}
	return tokens, unchecked
}
