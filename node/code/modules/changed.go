package modules

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// importTimeout is how long a submission waits for the import of code that was just saved.
const importTimeout = 10 * time.Second

// ReloadIfChanged is called before a target of the module is submitted or rerun. If the module's
// files have changed on this node's disk, the node imports them first, so that the run uses the
// latest saved code. If the run uses older code, reason explains why.
func (mods *Modules) ReloadIfChanged(ctx context.Context, v *state.View, workspace, module string) (reloaded bool, reason string) {
	if !mods.servesFromFiles(v, workspace, module) {
		return false, ""
	}
	file, _ := mods.Pool.Catalog.Outdated(module)
	if file == "" && mods.Reload && !mods.Pool.Catalog.Serves(module) && mods.lastImport(module).Error != "" { // the module may have just been fixed
		mods.refresh(ctx, module)
		return mods.Pool.Catalog.Serves(module), ""
	}
	if file == "" {
		return false, ""
	}
	if fingerprint := fileFingerprint(file); mods.Reload && !mods.hasTried(file, fingerprint) {
		mods.refresh(ctx, module)
		if file, _ := mods.Pool.Catalog.Outdated(module); file == "" {
			return true, ""
		}
		mods.declareMu.Lock()
		mods.failedFingerprints[file] = fingerprint
		mods.declareMu.Unlock()
	}
	return false, mods.OutdatedWarning(module)
}

// AwaitReload is like ReloadIfChanged, for a run that resumes. It also waits for an import that an
// earlier request has given up on, and reports whether that import is still in progress.
func (mods *Modules) AwaitReload(ctx context.Context, v *state.View, workspace, module string) (reason string, importing bool) {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	if _, reason = mods.ReloadIfChanged(ctx, v, workspace, module); !mods.Reload || !mods.servesFromFiles(v, workspace, module) {
		return reason, false
	}
	for mods.isImporting(module) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return cmp.Or(mods.OutdatedWarning(module), module+" has changed, and node "+mods.Name+" is still importing it"), true
		}
	}
	select {
	case <-mods.declarationAcked():
	case <-ctx.Done():
	}
	return mods.OutdatedWarning(module), false
}

func (mods *Modules) servesFromFiles(v *state.View, workspace, module string) bool {
	return len(mods.Repos) > 0 && mods.ServedWorkspace(v) == workspace && v.CodeForModule(workspace, module) == ""
}

// isImporting reports whether the module's saved code has neither been declared nor failed to import.
func (mods *Modules) isImporting(module string) bool {
	if file, configured := mods.Pool.Catalog.Outdated(module); file != "" {
		last := mods.lastImport(configured)
		return last.Error == "" || savedSince(file, last.StartedAt)
	}
	return mods.Pool.Catalog.Serves(module) && !mods.isSettled(module, time.Time{})
}

// OutdatedWarning explains why a run would use older code than the files of one of the node's own
// modules, or returns "". It does not wait.
func (mods *Modules) OutdatedWarning(module string) string {
	file, configured := mods.Pool.Catalog.Outdated(module)
	if file == "" {
		return ""
	}
	if !mods.Reload {
		return fmt.Sprintf("%s has changed since node %s started. This run uses the old code: restart the node, or start it with --reload", filepath.Base(file), mods.Name)
	}
	if last := mods.lastImport(configured); last.Error != "" && !savedSince(file, last.StartedAt) {
		return fmt.Sprintf("%s has changed, and the new version cannot be imported: %s. This run uses the previous code", filepath.Base(file), strings.TrimSuffix(last.Error, pyexec.StillServingSuffix))
	}
	return fmt.Sprintf("%s has changed, and node %s is still importing it. This run uses the previous code", filepath.Base(file), mods.Name)
}

// savedSince reports whether a file was saved between t and now. A file server's clock may be ahead.
func savedSince(file string, t time.Time) bool {
	info, err := os.Stat(file)
	return err == nil && info.ModTime().After(t) && info.ModTime().Before(time.Now())
}

// hasTried reports whether a submission has already waited for this version of a file. Later
// submissions do not wait, because each would reimport the same broken file.
func (mods *Modules) hasTried(file, fingerprint string) bool {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	return mods.failedFingerprints[file] == fingerprint
}

// fileFingerprint returns a string that changes whenever a file is saved.
func fileFingerprint(file string) string {
	info, err := os.Stat(file)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(info.ModTime().UnixNano(), info.Size())
}

// refresh imports the code on disk and waits until the leader has the module's declaration. Other
// slow modules do not delay it.
func (mods *Modules) refresh(ctx context.Context, module string) {
	ctx, cancel := context.WithTimeout(ctx, importTimeout)
	defer cancel()
	since, done := time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		_ = mods.Pool.Watcher.Refresh(ctx)
	}()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for imported := false; !imported; {
		select {
		case <-done:
			imported = true
		case <-ticker.C:
			imported = mods.isSettled(module, since)
		}
	}
	select {
	case <-mods.declarationAcked():
	case <-ctx.Done():
	}
}

// isSettled reports whether the latest declaration has the module's code on disk, or its failure. An
// import that began before since may have failed on older files.
func (mods *Modules) isSettled(module string, since time.Time) bool {
	if !mods.Pool.Catalog.Serves(module) {
		return mods.lastImport(module).StartedAt.After(since)
	}
	if file, configured := mods.Pool.Catalog.Outdated(module); file != "" {
		return mods.lastImport(configured).StartedAt.After(since)
	}
	generation := mods.Pool.Catalog.Generation()
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	return mods.localModules.Generation >= generation
}

// declarationAcked returns a channel that is closed when the leader has the latest declaration.
func (mods *Modules) declarationAcked() <-chan struct{} {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	return mods.acked
}

// lastImport returns the outcome of the last finished import of the closest configured module that
// equals or contains module, or the zero Module.
func (mods *Modules) lastImport(module string) (last protocol.Module) {
	mods.declareMu.Lock()
	defer mods.declareMu.Unlock()
	for _, m := range mods.localModules.Modules {
		if (m.Name == module || strings.HasPrefix(module, m.Name+".")) && len(m.Name) > len(last.Name) {
			last = m
		}
	}
	return last
}
