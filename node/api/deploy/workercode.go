package deploy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// WorkerCode lists the code that a worker must serve. After a wait, it returns the unchanged list,
// and the worker's next request gets the new one.
func WorkerCode(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.WorkerCodeRequest) (*apitype.WorkerCode, error) {
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View.Watching()
	doc := neededCode(s, v, req)
	if doc.Digest != req.Digest {
		return doc, nil
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, base.WorkerCodeWait)
	defer cancel()
	for v.Changed().Wait(ctx) == nil {
		if snap, err = s.State.Read(ctx, true); err != nil {
			break
		}
		began := time.Now()
		if v = snap.View.Watching(); neededCode(s, v, req).Digest != doc.Digest || !clock.Sleep(ctx, demandPause(snap.View, req.WorkspaceID, began)) {
			break
		}
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	return doc, nil
}

// demandPause returns the pause after a read of the demand that began at a time. It keeps the reads of
// all workers together at about a tenth of a CPU.
func demandPause(v *state.View, workspace string, began time.Time) time.Duration {
	sessions := 0
	for range v.SessionsByWorkspace(workspace) {
		sessions++
	}
	return min(max(base.CodeDemandInterval, 10*time.Duration(sessions)*time.Since(began)), base.CodeListTTL)
}

// neededCode returns the code that workers must serve. Its maps must not be modified.
func neededCode(s *base.Service, v *state.View, req *apitype.WorkerCodeRequest) *apitype.WorkerCode {
	workspace, include := req.WorkspaceID, req.Include
	list := codeList(s, v, workspace)
	doc := &apitype.WorkerCode{Versions: list.Versions, VersionsDigest: list.Digest, Demand: map[string]apitype.WorkerDemand{}}
	if d, version := v.DeploymentByCode(workspace, include); version != nil {
		doc.Versions = maps.Clone(doc.Versions)
		doc.Versions[include] = workerVersion(v, d, version)
	}
	for code, demand := range v.CodeDemand(workspace) {
		doc.Demand[code] = apitype.WorkerDemand(demand)
	}
	if req.Worker != "" {
		doc.Selection = selectCode(v, workspace, req.Worker)
	}
	doc.Digest = printedDigest(list.Digest, len(doc.Versions), doc.Demand, doc.Selection)
	return doc
}

func selectCode(v *state.View, workspace, worker string) *apitype.WorkerSelection {
	for s := range v.SessionsByNode(worker) {
		if s.State != state.SessionLost && s.Workspace == workspace && s.Report != nil {
			wanted := deployments.WantedCode(v, s, time.Now().UnixMilli())
			return &apitype.WorkerSelection{Connected: true, Code: apitype.OrEmpty(slices.Sorted(maps.Keys(wanted)))}
		}
	}
	return &apitype.WorkerSelection{Code: []string{}}
}

// mustInstall reports whether a worker is told to install a current version.
func mustInstall(v *state.View, worker *state.Session, code string) bool {
	return deployments.WantedCode(v, worker, time.Now().UnixMilli())[code]
}

func codeList(s *base.Service, v *state.View, workspace string) base.CodeList {
	list := base.CodeList{Versions: map[string]apitype.WorkerVersion{}, Deployments: slices.Collect(v.Deployments(workspace)), Env: v.EnvFingerprint(workspace),
		MadeAt: time.Now()}
	if old, ok := s.CodeLists.Get(workspace); ok && time.Since(old.MadeAt) < base.CodeListTTL &&
		slices.Equal(old.Deployments, list.Deployments) && old.Env == list.Env {
		return old
	}
	for d, version := range v.CurrentVersions(workspace) {
		list.Versions[version.Code] = workerVersion(v, d, version)
	}
	list.Digest = printedDigest(list.Env, list.Versions)
	s.CodeLists.Add(workspace, list)
	return list
}

func workerVersion(v *state.View, d *state.Deployment, version *state.DeployedVersion) apitype.WorkerVersion {
	return apitype.WorkerVersion{Deployment: d.Name, Bundle: version.BlobKey, Imports: apitype.OrEmpty(version.Imports),
		Environment: string(version.Environment), Variables: v.ImportEnv(d.Workspace, version.Code)}
}

func printedDigest(values ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, values...))) // maps are printed in order
}
