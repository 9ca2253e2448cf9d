package pyexec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// importer imports a module in a temporary process, to find its targets and take a snapshot of its
// code.
type importer struct {
	*common
	supervision *supervision
	dirs        *directories

	slowImport time.Duration // see slowImportThreshold; overridden in tests
}

// importThrottled imports a module, limiting the number of concurrent imports. A slow import gives
// up its slot.
func (im *importer) importThrottled(ctx context.Context, c *codebase, sem chan struct{}, name string) discoveredModule {
	sem <- struct{}{}
	release := sync.OnceFunc(func() { <-sem })
	defer release()
	if err := ctx.Err(); err != nil {
		return discoveredModule{name: name, reason: err.Error()}
	}
	slowImportTimer := time.AfterFunc(im.slowImport, func() {
		im.log.Warn("module is still being imported; the other modules will not wait for it", "module", name, "for", im.slowImport, "limit", im.cfg.DiscoverTimeout)
		release()
	})
	defer slowImportTimer.Stop()
	return im.importModule(ctx, c, name)
}

// importModule runs discover for one module.
func (im *importer) importModule(ctx context.Context, c *codebase, name string) discoveredModule {
	importEnv := im.currentEnv(ctx, c, name)
	im.useEnv(c, name, importEnv)
	return im.importWithEnv(ctx, c, name, importEnv)
}

func (im *importer) importWithEnv(
	ctx context.Context, c *codebase, name string, importEnv moduleEnv, extraEnv ...string,
) discoveredModule {
	f := discoveredModule{name: name, startedAt: time.Now()}
	py := c.pythonOf(name)
	if importEnv.err != "" {
		f.reason = importEnv.err
		return f
	}
	env := slices.Concat(importEnv.list(), py.env, extraEnv)
	if !py.thirdParty {
		im.mu.Lock()
		im.dirs.seq++
		f.snapshot = filepath.Join(c.code.dir, im.dirs.area.UnguessableName(strconv.FormatUint(im.dirs.seq, 10)))
		im.mu.Unlock()
		if err := im.dirs.area.Mkdir(f.snapshot); err != nil {
			f.reason = fmt.Sprintf("cannot create a snapshot of its code: %v", err)
			return f
		}
		roots := strings.Join(py.path, string(os.PathListSeparator))
		env = append(env, "COFLUX_SNAPSHOT="+f.snapshot, "COFLUX_CODE_ROOTS="+roots)
	}
	out, errText, status, err := im.runDiscover(ctx, py, name, env)
	errText = im.redact(importEnv.ImportEnv, errText) // before lines are taken from it
	switch {
	case err != nil:
		f.reason = err.Error()
	case len(out) >= maxManifest:
		f.reason = fmt.Sprintf("the definitions of its tasks and workflows exceed %d MiB: split the module, or use smaller default values", maxManifest>>20)
	case status.Failed():
		f.reason = fmt.Sprintf("discovery failed (%s)", status.Explain(im.cfg.Limits))
		if last := lastLine(errText); last != "" && status.Shortage == nil {
			f.reason += ": " + last
		}
		f.trace = errText
		if strings.Contains(errText, "No module named coflux") {
			f.reason = "discovery failed: the coflux package is not installed in this Python environment"
		}
		f.reason += py.probe.ShadowingHint(name, f.reason)
	default:
		f.parseManifest(out, errText)
		f.reason += py.probe.ShadowingHint(name, f.reason)
		f.validateTargets(im.cfg.Check)
		im.protectSecrets(&f, importEnv.ImportEnv)
		for i := range f.manifest.Targets {
			f.manifest.Targets[i].ProjectSecrets = py.project.Secrets
			f.manifest.Targets[i].KeepQueuedRuns = py.project.KeepQueuedRuns || py.thirdParty
			f.manifest.Targets[i].HasEdition = py.project.HasEdition()
			im.limitSharing(&f.manifest.Targets[i], py)
		}
		_ = confine.AsOwner(f.snapshot, func() error { // without a digest, the module is treated as changed
			f.digest, f.filesDigest, f.sources = f.computeDigest(), f.computeFilesDigest(), f.readSources()
			return nil
		})
	}
	return f
}

// runDiscover runs the process that imports a module, until it exits or times out.
func (im *importer) runDiscover(
	ctx context.Context,
	py *python,
	name string,
	env []string,
) (out []byte, errText string, s supervisor.ExitStatus, err error) {
	stdout, err := pipes.NewCapture(maxManifest)
	if err != nil {
		return nil, "", s, err
	}
	defer stdout.Close()
	stderr, err := pipes.NewCapture(64 << 10)
	if err != nil {
		return nil, "", s, err
	}
	defer stderr.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, im.cfg.DiscoverTimeout, fmt.Errorf("the import did not finish within %s", im.cfg.DiscoverTimeout))
	defer cancel()
	spec := supervisor.Spec{Argv: append(slices.Clone(py.argv), "discover", name), Env: env, Dir: py.dir}
	if s, err = im.supervision.runProcess(ctx, spec, stdout, stderr); err != nil {
		return nil, "", s, err
	}
	return stdout.Bytes(), string(stderr.Bytes()), s, nil
}

// limitSharing removes the share_process option of a target if this pool cannot share processes, so
// that each of its calls is given a slot.
func (im *importer) limitSharing(t *protocol.Target, py *python) {
	reason := ""
	switch {
	case t.SharedCalls == 0:
	case im.cfg.Limits.CPU > 0:
		reason = "its limit on CPU time applies to whole processes"
	case py.thirdParty:
		reason = "it uses --adapter"
	}
	if reason != "" {
		t.SharedCalls = 0
		t.Warnings = append(t.Warnings, fmt.Sprintf("node %s gives each call of %s its own process despite share_process, because %s", im.cfg.Node, t.Name, reason))
	}
}
