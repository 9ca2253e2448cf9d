package node

import (
	"archive/zip"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// The package installer is supplied by the deployment, so it runs with the same privileges as
// tasks.
func TestPackagesAreInstalledAsTaskUser(t *testing.T) {
	user, err := confine.FindUser("nobody")
	if err != nil {
		t.Skip(err)
	}
	t.Setenv("COFLUX_MESH_SECRET", "secret")
	fetch := func(_ context.Context, _, path string) error {
		out, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		defer out.Close()
		wheel := zip.NewWriter(out)
		w, err := wheel.Create("uv-1.data/scripts/uv")
		if err == nil {
			_, err = w.Write([]byte("#!/bin/sh\nfor dir; do :; done\necho $(id -u) $COFLUX_MESH_SECRET > $dir/identity\n"))
		}
		if err != nil {
			return err
		}
		return wheel.Close()
	}
	dir := t.TempDir()
	for _, d := range []string{filepath.Dir(dir), dir} {
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	base := interpreter.Probe{Executable: "/usr/bin/python3", Version: []int{3, 11, 2}, Platform: "x86_64 musl"}
	spec, err := json.Marshal(environment.Spec{Blobs: []string{"a"}, Names: []string{"uv.whl"}, Targets: []environment.Target{{Python: "3.11.2", Platform: base.Platform}}})
	if err != nil {
		t.Fatal(err)
	}
	scratch := filepath.Join(filepath.Dir(dir), "scratch")
	if err := os.Mkdir(scratch, 0o755); err != nil {
		t.Fatal(err)
	}
	pool, err := pyexec.New(pyexec.Config{Python: base.Executable, Path: []string{dir}, Scratch: scratch, BootID: "installer", User: user})
	if err == nil {
		err = pool.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Stop(t.Context())
	installer := modules.Installer(pool)
	python, err := environment.Prepare(t.Context(), base, installer, spec, dir, fetch, nil)
	if err != nil {
		t.Fatal(err)
	}
	identity, err := os.ReadFile(filepath.Join(filepath.Dir(filepath.Dir(python)), "identity"))
	if err != nil || string(identity) != strconv.Itoa(user.UID)+"\n" {
		t.Errorf("the installer ran with user and secret %q %v", identity, err)
	}
	if err := environment.Sweep([]interpreter.Probe{base}, installer, nil, dir); err != nil {
		t.Error(err)
	}
	if leftovers, err := os.ReadDir(dir); err != nil || len(leftovers) > 0 {
		t.Errorf("left behind: %v %v", leftovers, err)
	}
}
