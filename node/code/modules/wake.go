package modules

import (
	"context"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// wakeTimeout is how long AwaitSessions waits for the installation and the import.
const wakeTimeout = 2 * time.Minute

// Wake starts a secondary workspace of this node. It stops again if it gets no work.
func (mods *Modules) Wake(ctx context.Context, workspace string) error {
	w := mods.Store.View().Workspace(workspace)
	if !mods.Secondaries.serves(w) {
		return nil
	}
	_, release, err := mods.Secondaries.acquire(ctx, w)
	if err == nil {
		release()
	}
	return err
}

// AwaitSessions prepares an idle secondary workspace for work that is not queued, such as a replay. It calls
// wake, which is Wake on a node, and waits until the current code is declared or cannot be imported.
func (mods *Modules) AwaitSessions(
	ctx context.Context,
	workspace string,
	wake func(ctx context.Context, node string) error,
) {
	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	w := mods.Store.View().Workspace(workspace)
	if w == nil || !mods.Store.View().HasIdleCode(workspace) {
		return
	}
	var woken []string
	for member, m := range mods.servingNodes(w) {
		if m.onDemand && wake(ctx, member.ID) == nil {
			woken = append(woken, member.ID)
		}
	}
	mayImport := func(host apitype.DeploymentHost) bool {
		return host.ImportError == "" && slices.Contains(woken, host.ID)
	}
	for v := mods.Store.View(); v.HasIdleCode(workspace) && clock.Sleep(ctx, demandInterval); v = mods.Store.View() {
		for _, version := range v.CurrentVersions(workspace) {
			if !slices.ContainsFunc(mods.CodeHosts(w, version.Code), mayImport) {
				return
			}
		}
	}
}
