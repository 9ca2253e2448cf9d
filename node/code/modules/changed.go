package modules

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// importPatience is how long a submission waits for code that has just been saved.
const importPatience = 10 * time.Second

// Changed is called before a workflow of the module is submitted. If its files have changed on this node's disk, the node imports them first, so that the
// run has the code that its author sees. It says why the run has older code, if it has.
func (mods *Modules) Changed(ctx context.Context, v *state.View, workspace, module string) (now bool, why string) {
	if len(mods.Repos) == 0 || mods.ServedWorkspace(v) != workspace || v.CodeFor(workspace, module) != "" {
		return false, ""
	}
	file := mods.Pool.Outdated(module)
	if file == "" && mods.Reload && mods.trouble(module) != "" && !mods.Pool.Serves(module) { // it may have been repaired just now
		mods.refresh(ctx, module)
		return mods.Pool.Serves(module), ""
	}
	if file == "" {
		return false, ""
	}
	if !mods.Reload {
		return false, fmt.Sprintf("%s has changed since the node %s was started. This run has the code from then: restart the node, or start it with --reload", filepath.Base(file), mods.Name)
	}
	saved := stateOf(file)
	if !mods.hasTried(file, saved) {
		mods.refresh(ctx, module)
		if mods.Pool.Outdated(module) == "" {
			return true, ""
		}
		mods.offering.Lock()
		mods.tried[file] = saved
		mods.offering.Unlock()
	}
	why = mods.trouble(module)
	if why == "" {
		return false, fmt.Sprintf("%s has changed, and the node %s still imports it. This run has the code from before", filepath.Base(file), mods.Name)
	}
	return false, fmt.Sprintf("%s has changed, and cannot be imported as it is now: %s. This run has the code from before", filepath.Base(file), why)
}

// hasTried tells whether a submission has waited for a file as it is now. The next ones do not: it would be as broken as before, and imported each time.
func (mods *Modules) hasTried(file, saved string) bool {
	mods.offering.Lock()
	defer mods.offering.Unlock()
	return mods.tried[file] == saved
}

// stateOf changes whenever a file is saved.
func stateOf(file string) string {
	info, err := os.Stat(file)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size())
}

// refresh imports what lies on the disk, and waits until the leader knows of the module. Slow modules do not hold it up.
func (mods *Modules) refresh(ctx context.Context, module string) {
	ctx, cancel := context.WithTimeout(ctx, importPatience)
	defer cancel()
	before, began, done := mods.known(), time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		_ = mods.Pool.Refresh(ctx)
	}()
	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for imported := false; !imported; {
		select {
		case <-done:
			imported = true
		case <-look.C:
			// A declaration may be for another module or from an earlier refresh, and have the old error.
			current := mods.Pool.Serves(module) && mods.Pool.Outdated(module) == ""
			imported = mods.known() != before && (current || mods.trouble(module) != "" && time.Since(began) > time.Second)
		}
	}
	select {
	case <-mods.known():
	case <-ctx.Done():
	}
}

// known is closed when the leader knows what was declared last.
func (mods *Modules) known() <-chan struct{} {
	mods.offering.Lock()
	defer mods.offering.Unlock()
	return mods.told
}

// trouble is why a module could not be imported, "" if it still is.
func (mods *Modules) trouble(module string) string {
	mods.offering.Lock()
	defer mods.offering.Unlock()
	has := func(name string) bool { return name == module || strings.HasPrefix(module, name+".") }
	if slices.ContainsFunc(mods.own.Importing, has) {
		return ""
	}
	for _, m := range mods.own.Modules {
		if m.Error != "" && has(m.Name) {
			return strings.TrimSuffix(m.Error, "; the last good code keeps serving")
		}
	}
	return ""
}
