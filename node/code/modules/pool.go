package modules

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/hashicorp/go-hclog"
)

// blockedThreads is the number of threads that are started in advance for blocking system calls.
const blockedThreads = 24

// Pool finds the interpreters and creates the pool that runs executions, with its files under dir.
// Nothing runs until the pool is started. Its processes must leave diskReserve bytes free in dir.
func (c Settings) Pool(dir string, diskReserve int64, boot string, log hclog.Logger, onJobSent func(execution string)) (*pyexec.Pool, error) {
	return c.newPool(nil, dir, diskReserve, boot, log, onJobSent)
}

// CachedPool is like Pool, with a cache for what is installed under dir, and no disk reserve.
func (c Settings) CachedPool(cache *dircache.Cache, dir, boot string, log hclog.Logger) (*pyexec.Pool, error) {
	return c.newPool(cache, dir, 0, boot, log, nil)
}

func (c Settings) newPool(cache *dircache.Cache, dir string, diskReserve int64, boot string, log hclog.Logger, onJobSent func(execution string)) (*pyexec.Pool, error) {
	scratch := filepath.Join(dir, "scratch")
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return nil, fmt.Errorf("create the scratch directory: %w", err)
	}
	limits, err := confine.ParseLimits(c.Limits)
	if err != nil {
		return nil, err
	}
	reserves, err := confine.ParseReserves(c.MemoryReserve, c.NoTaskReserves)
	if err != nil {
		return nil, err
	}
	if reserves.Enabled {
		reserves.Disk, reserves.Dir = diskReserve, dir
		confine.ReserveThreads(runtime.GOMAXPROCS(0) + blockedThreads)
	}
	sdkCache := cache
	if cache == nil && os.Getenv(DevVariable) != "" { // each start has a new data directory
		sdkCache = dircache.OpenForUser(log)
	}
	warm := min(c.Concurrency, 4)
	sdkDir := ""
	if c.isSecondary() {
		sdkDir = filepath.Join(filepath.Dir(dir), sharedSDKDir)
		warm = 1
		// Each pool stops only its own executions, so those of the first workspace must be the last.
		reserves.Memory += reserves.Memory / 2
		reserves.Disk += reserves.Disk / 2
	}
	var user *confine.User
	if c.RunAs != "" {
		if user, err = confine.FindUser(c.RunAs); err != nil {
			return nil, fmt.Errorf("--run-as: %w", err)
		}
		user.SafeEnv = c.isSecondary()
		if err := restrictDataDir(user, dir); err != nil {
			return nil, fmt.Errorf("--run-as: %w", err)
		}
	}
	modules, environments := c.names()
	if len(modules) == 0 { // deployed code has its own path
		c.Path = slices.DeleteFunc(slices.Clone(c.Path), func(dir string) bool {
			_, err := os.Stat(dir)
			if err != nil {
				log.Warn("skipping a --path directory", "reason", err)
			}
			return err != nil
		})
	}
	return pyexec.New(pyexec.Config{
		Adapter:      c.Adapter,
		Python:       c.Python,
		Path:         c.Path,
		Modules:      modules,
		Environments: environments,
		Secondary:    c.isSecondary(),
		SDKDir:       sdkDir,
		Warm:         warm,
		MaxIdle:      c.Concurrency,
		Executor:     c.Executor,
		User:         user,
		Limits:       limits,
		Reserves:     reserves,
		KillGrace:    c.KillGrace,
		Linger:       c.Linger,
		Check: recoverCheck(
			log,
			CheckTarget,
		),
		Scratch:   scratch,
		Cache:     cache,
		SDKCache:  sdkCache,
		BootID:    boot,
		Node:      c.Name,
		Logger:    log.Named("python"),
		OnJobSent: onJobSent,
		Workspace: c.declaredWorkspace(),
	})
}

// DevVariable is set for the nodes of 'coflux dev'.
const DevVariable = "COFLUX_DEV"

// DevSingleRun is the value of DevVariable with --run. Such a node gets no deployments, so it does not
// start each installed Python to list it.
const DevSingleRun = "run"

// declaredWorkspace returns the workspace whose variables in pyproject.toml apply to the node's own modules.
// That of 'coflux dev' often has the name of production, but must not get its values.
func (c Settings) declaredWorkspace() string {
	if os.Getenv(DevVariable) != "" {
		return ""
	}
	return c.Workspace
}

// restrictDataDir lets a user traverse the data directory to the scratch directory, and access
// nothing else in it.
func restrictDataDir(u *confine.User, dir string) error {
	if err := os.Chmod(dir, 0o711); err != nil {
		return fmt.Errorf("cannot deny user %s access to the data directory: %w", u.Name, err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	return u.Do(func() error {
		if _, err := os.ReadDir(dir); err == nil {
			return fmt.Errorf("user %s can read the data directory %s: remove the user from the groups and ACLs that allow it, or choose a different user", u.Name, dir)
		}
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if f, err := os.Open(path); err == nil && e.Name() != "scratch" {
				f.Close()
				return fmt.Errorf("user %s can read %s in the data directory: restrict access with 'chmod -R go= %s'", u.Name, path, path)
			}
		}
		return nil
	})
}
