package api

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

const (
	// workerCodeWait is how long workerCode waits for a change. Nothing signals that the last execution
	// of an old version has ended, so this is also how soon a worker learns of that.
	workerCodeWait = 30 * time.Second
	// codeDemandInterval is the minimum time between two reads of the demand for a waiting worker.
	codeDemandInterval = 250 * time.Millisecond
	// codeListTTL is how long a list of versions is reused, unless the deployments or variables change.
	// Making one for older workers reads all unfinished executions, and hundreds may ask for it.
	codeListTTL = 10 * time.Second
	// maxCodeLists is the number of workspaces whose lists are cached.
	maxCodeLists = 64
)

// workerCode lists the code that a worker must serve. After a wait, it returns the unchanged list,
// and the worker's next request gets the new one.
func (s *Server) workerCode(w http.ResponseWriter, r *http.Request, req *apitype.WorkerCodeRequest) (*apitype.WorkerCode, error) {
	snap, err := s.readWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	v := snap.View.Watching()
	doc := s.neededCode(v, req)
	if doc.Digest != req.Digest {
		return doc, nil
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, workerCodeWait)
	defer cancel()
	for v.Changed().Wait(ctx) == nil {
		if snap, err = s.State.Read(ctx, true); err != nil {
			break
		}
		began := time.Now()
		if v = snap.View.Watching(); s.neededCode(v, req).Digest != doc.Digest || !clock.Sleep(ctx, demandPause(snap.View, req.WorkspaceID, began)) {
			break
		}
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout))
	return doc, nil
}

// demandPause returns the pause after a read of the demand that began at a time. It keeps the reads of
// all workers together at about a tenth of a CPU.
func demandPause(v *state.View, workspace string, began time.Time) time.Duration {
	sessions := 0
	for range v.SessionsByWorkspace(workspace) {
		sessions++
	}
	return min(max(codeDemandInterval, 10*time.Duration(sessions)*time.Since(began)), codeListTTL)
}

// neededCode returns the code that workers must serve. Its maps must not be modified.
func (s *Server) neededCode(v *state.View, req *apitype.WorkerCodeRequest) *apitype.WorkerCode {
	workspace, include := req.WorkspaceID, req.Include
	list := s.codeList(v, workspace)
	doc := &apitype.WorkerCode{Versions: list.versions, VersionsDigest: list.digest, Demand: map[string]apitype.WorkerDemand{}}
	if d, version := v.DeploymentByCode(workspace, include); version != nil {
		doc.Versions = maps.Clone(doc.Versions)
		doc.Versions[include] = workerVersion(v, d, version)
	}
	if list.onDemand {
		for code, demand := range v.CodeDemand(workspace) {
			doc.Demand[code] = apitype.WorkerDemand(demand)
		}
	}
	if list.onDemand && req.Worker != "" {
		doc.Selection = selectCode(v, workspace, req.Worker)
	}
	doc.Digest = printedDigest(list.digest, len(doc.Versions), doc.Demand, doc.Selection)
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
	return !state.FeatureOldVersions.Available(v) || deployments.WantedCode(v, worker, time.Now().UnixMilli())[code]
}

// codeList holds the versions that workers keep imported, with what they depend on.
type codeList struct {
	versions    map[string]apitype.WorkerVersion
	digest      string
	deployments []*state.Deployment // every write of a row makes a new one
	env         string
	onDemand    bool // all workers can import old code on demand
	madeAt      time.Time
}

func (s *Server) codeList(v *state.View, workspace string) codeList {
	list := codeList{versions: map[string]apitype.WorkerVersion{}, deployments: slices.Collect(v.Deployments(workspace)), env: v.EnvFingerprint(workspace),
		onDemand: state.FeatureOldVersions.Available(v), madeAt: time.Now()}
	if old, ok := s.codeLists.Get(workspace); ok && time.Since(old.madeAt) < codeListTTL && slices.Equal(old.deployments, list.deployments) && old.env == list.env && old.onDemand == list.onDemand {
		return old
	}
	for d, version := range v.CurrentVersions(workspace) {
		list.versions[version.Code] = workerVersion(v, d, version)
	}
	if !list.onDemand {
		for code := range v.CodeInUse(workspace) {
			if d, version := v.DeploymentByCode(workspace, code); version != nil {
				list.versions[code] = workerVersion(v, d, version)
			}
		}
	}
	list.digest = printedDigest(list.env, list.versions)
	s.codeLists.Add(workspace, list)
	return list
}

func workerVersion(v *state.View, d *state.Deployment, version *state.DeployedVersion) apitype.WorkerVersion {
	return apitype.WorkerVersion{Deployment: d.Name, Bundle: version.BlobKey, Imports: apitype.OrEmpty(version.Imports),
		Environment: string(version.Environment), Variables: v.ImportEnv(d.Workspace, version.Code)}
}

func printedDigest(values ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, values...))) // maps are printed in order
}
