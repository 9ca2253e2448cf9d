package configuration

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

func TestBundleWithLiveTokenNeedsWorkerRole(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	leaked, leakedID := m.Token(core.RoleWorker, 0, "*")
	m.RunVersion(w, 1, map[string]string{"m.py": "", "deploy.sh": "COFLUX_TOKEN=" + leaked})
	m.RunVersion(w, 2, map[string]string{"m.py": "", "prod.env": "PASSWORD=1"})
	versions := slices.Collect(m.Store.View().Versions(m.Store.View().Deployment(w, "shop")))
	slices.Reverse(versions)
	expect := func(role, key string, want int) {
		t.Helper()
		token, _ := m.Token(role, 0, "*")
		for _, key := range []string{key, key + ".b"} { // also as a joined key
			if got := apitest.DoRequest(s, "GET", "/blobs/"+key, "", "Authorization", "Bearer "+token); got.Code != want {
				t.Errorf("%s: got %d for %s, want %d", role, got.Code, key, want)
			}
		}
	}
	for role, status := range map[string]int{core.RoleRead: http.StatusForbidden, core.RoleSubmit: http.StatusForbidden,
		core.RoleOperate: http.StatusForbidden, core.RoleWorker: http.StatusOK, core.RoleAdmin: http.StatusOK} {
		expect(role, versions[0].BlobKey, status)
		expect(role, versions[1].BlobKey, http.StatusOK)
	}
	if s.Blobs.Hold(t.Context(), []string{versions[0].BlobKey}) == nil {
		t.Error("it can be passed to a workflow")
	}
	s.HashJoined = func(context.Context, string) (string, error) { return "a hash", nil }
	forged := `{"type":"fragment","format":"pickle","joinedKey":"` + versions[0].BlobKey + `.b"}`
	if hashes := s.HashPickles(t.Context(), []byte(forged)); len(hashes) != 1 || hashes[versions[0].BlobKey+".b"] != "" {
		t.Errorf("it can be downloaded as a pickle: %v", hashes)
	}
	found := apitest.DecodeReply[apitype.Diagnostics](t, apitest.DoRequest(s, "GET", "/api/diagnostics", "")).DeployedTokens
	if len(found) != 1 || found[0].TokenID != leakedID || found[0].File != "deploy.sh" || !slices.Equal(found[0].Versions, []int{1}) {
		t.Errorf("%+v", found)
	}
	m.Must(&auth.RevokeToken{Token: leakedID})
	expect(core.RoleRead, versions[0].BlobKey, http.StatusOK)
}
