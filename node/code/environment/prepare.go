package environment

import (
	"archive/zip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// Fetch writes a blob to a new file.
type Fetch func(ctx context.Context, key, path string) error

// User is the Unix user that runs Python on a node. A deployment's packages must get no other
// privileges, so this user also installs them.
type User interface {
	// Run runs a program in dir, with additional environment variables, and returns its output.
	Run(ctx context.Context, dir string, env []string, argv ...string) ([]byte, error)
	// MakeDir creates a directory owned by the user inside one owned by the node, which becomes
	// world-readable.
	MakeDir(dir string) error
	// Remove removes a directory that may contain files owned by the user.
	Remove(dir string) error
	// Do calls f with the user's access to files.
	Do(f func() error) error
}

// Each environment has a directory owned by the node, in which completeMarker is written last. It
// contains the virtual environment, which is owned by the user.
const (
	completeMarker = "coflux-whole"
	venvDir        = "venv"
)

// ErrInterrupted marks an error of User.Run that says nothing about the packages.
var ErrInterrupted = errors.New("the installation was interrupted")

// InvalidError describes a defect in a Spec or its wheels, which the user who deploys it can fix.
type InvalidError struct{ Reason string }

func (e *InvalidError) Error() string { return e.Reason }

func invalidErrorf(format string, args ...any) error {
	return &InvalidError{fmt.Sprintf(format, args...)}
}

// Prepare builds an environment under dir from the wheels in a Spec, unless it already exists, and
// returns its interpreter. The environment is based on base. Only blobs are fetched. cache may be nil.
func Prepare(ctx context.Context, base interpreter.Probe, runAs User, spec json.RawMessage, dir string, fetch Fetch, cache *dircache.Cache) (string, error) {
	var s Spec
	if err := json.Unmarshal(spec, &s); err != nil {
		return "", invalidErrorf("the description of the Python environment cannot be read: %v", err)
	}
	if base.Executable == "" {
		return "", errors.New("the node runs an adapter instead of its own Python, so it does not support environments")
	}
	t, err := s.target(TargetOf(base))
	if err != nil {
		return "", invalidErrorf("%v", err)
	}
	env := filepath.Join(dir, s.id(t, base))
	python := interpreter.VenvPython(filepath.Join(env, venvDir))
	if _, err := os.Stat(filepath.Join(env, completeMarker)); err == nil {
		return python, nil
	}
	if err := runAs.Remove(env); err != nil { // a killed node may have left a partial environment
		return "", fmt.Errorf("clear the environment: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("create the environment: %w", err)
	}
	tree := s.cachedTree(ctx, t, base, runAs, env)
	restored, err := restore(ctx, cache, tree, runAs, env)
	if err == nil && !restored {
		if err = s.install(ctx, t, base, runAs, env, fetch, cache != nil); err == nil {
			cache.Save(ctx, tree)
		}
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("create the environment for %s: %w", s.From, err), runAs.Remove(env))
	}
	return python, nil
}

// Sweep removes the environments under dir that none of the specs in used refers to. It must not
// run concurrently with Prepare.
func Sweep(bases []interpreter.Probe, runAs User, used []json.RawMessage, dir string) error {
	keep := map[string]bool{}
	for _, spec := range used {
		var s Spec
		if err := json.Unmarshal(spec, &s); err != nil {
			return fmt.Errorf("read an environment spec: %w", err)
		}
		for _, base := range bases { // the one that is selected changes when another is installed
			if t, err := s.target(TargetOf(base)); err == nil { // otherwise this node never built it
				keep[s.id(t, base)] = true
			}
		}
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if !keep[e.Name()] {
			err = errors.Join(err, runAs.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// id returns an environment's name, a hash of all its inputs.
func (s Spec) id(t Target, base interpreter.Probe) string {
	inputs := []string{base.Executable, base.Release()}
	for _, index := range t.Wheels {
		inputs = append(inputs, s.Blobs[index])
	}
	slices.Sort(inputs)
	sum := sha256.Sum256([]byte(strings.Join(inputs, "\n")))
	return hex.EncodeToString(sum[:8])
}

func (s Spec) install(ctx context.Context, t Target, base interpreter.Probe, runAs User, env string, fetch Fetch, relocatable bool) error {
	tmp, err := os.MkdirTemp(filepath.Dir(env), ".wheels.*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	venv, cache := filepath.Join(env, venvDir), filepath.Join(env, "cache") // on the same disk, so that files are linked rather than copied
	if err := errors.Join(os.Mkdir(env, 0o700), runAs.MakeDir(venv), runAs.MakeDir(cache), os.Chmod(tmp, 0o755)); err != nil {
		return err
	}
	fetchWheel := func(index int) (string, error) {
		name := s.Names[index]
		if name != path.Base(name) || !strings.HasSuffix(name, ".whl") {
			return "", invalidErrorf("%q in the Python environment is not the name of a wheel", name)
		}
		file := filepath.Join(tmp, name)
		if err := fetch(ctx, s.Blobs[index], file); err != nil {
			return "", fmt.Errorf("fetch %s: %w", name, err)
		}
		if err := removeRepeatedDirectories(file); err != nil {
			return "", fmt.Errorf("repack %s: %w", name, err)
		}
		return file, os.Chmod(file, 0o644)
	}
	tool, err := fetchWheel(t.Tool)
	if err != nil {
		return err
	}
	uv := filepath.Join(tmp, "uv")
	if err := extractTool(tool, uv); err != nil {
		return err
	}
	install := []string{"pip", "install", "--no-deps", "--python", interpreter.VenvPython(venv)}
	for _, index := range t.Wheels {
		wheel, err := fetchWheel(index)
		if err != nil {
			return err
		}
		install = append(install, wheel)
	}
	run := func(args ...string) error {
		if out, err := runAs.Run(ctx, tmp, nil, append([]string{uv, "--quiet", "--offline", "--no-config", "--no-python-downloads", "--cache-dir", cache}, args...)...); err != nil {
			return fmt.Errorf("uv %s: %w: %s", args[0], err, strings.TrimSpace(string(out)))
		}
		return nil
	}
	create := []string{"venv", "--python", base.Executable, venv}
	if relocatable {
		create = append(create, "--relocatable")
	}
	if err := run(create...); err != nil {
		return err
	}
	if len(t.Wheels) > 0 {
		if err := run(install...); err != nil && ctx.Err() == nil && !errors.Is(err, ErrInterrupted) {
			return invalidErrorf("the packages of the deployment cannot be installed: %v", err)
		} else if err != nil {
			return err
		}
	}
	if err := errors.Join(runAs.Remove(cache), flush(env)); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(env, completeMarker), nil, 0o644)
}

// extractTool extracts the uv binary from its wheel.
func extractTool(wheel, dest string) error {
	files, err := zip.OpenReader(wheel)
	if err != nil {
		return invalidErrorf("the wheel %s is corrupt: %v", filepath.Base(wheel), err)
	}
	defer files.Close()
	i := slices.IndexFunc(files.File, func(f *zip.File) bool { return strings.HasSuffix(f.Name, ".data/scripts/uv") })
	if i < 0 {
		return invalidErrorf("%s does not contain a uv binary", filepath.Base(wheel))
	}
	src, err := files.File[i].Open()
	if err != nil {
		return err
	}
	defer src.Close()
	syscall.ForkLock.RLock() // a concurrent fork would keep the file open for writing, so it could not be run
	defer syscall.ForkLock.RUnlock()
	out, err := os.OpenFile(dest, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, src)
	return errors.Join(err, out.Close())
}
