package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
)

// programCache returns the directory that keeps the programs of one version between test runs.
// .ci/lib.sh builds the working tree into the same place.
func programCache(version string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "coflux-ci", "programs", version)
	return dir, os.MkdirAll(dir, 0o755)
}

// buildPrograms builds the named programs from source, and copies them to dir. It builds into the
// cache, where go build links a program only if its inputs have changed. The tests run the copies,
// so another build cannot replace their programs.
func buildPrograms(dir, version, source string, flags []string, names ...string) error {
	cache, err := programCache(version)
	if err != nil {
		return err
	}
	lock, err := os.Create(cache + ".lock")
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	build := exec.Command("go", slices.Concat([]string{"build", "-buildvcs=false", "-o", cache}, flags)...)
	build.Dir = source
	// A file that this process had opened for writing could not be executed while it is forking.
	install := exec.Command("cp")
	for _, name := range names {
		build.Args = append(build.Args, "./cmd/"+name)
		install.Args = append(install.Args, filepath.Join(cache, name))
	}
	install.Args = append(install.Args, dir)
	for _, cmd := range []*exec.Cmd{build, install} {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build the programs of %s: %w\n%s", version, err, out)
		}
	}
	return nil
}
