package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// platform is a system and a processor that a release is made for, by the names of Go and of Python's wheels.
type platform struct{ system, processor, tag string }

// Nodes run on Linux; elsewhere there is only the client. The programs link nothing, so that they run with every C library.
// The oldest macOS is the oldest that Go supports.
var platforms = []platform{
	{"linux", "amd64", "manylinux_2_17_x86_64.manylinux2014_x86_64.musllinux_1_1_x86_64"},
	{"linux", "arm64", "manylinux_2_17_aarch64.manylinux2014_aarch64.musllinux_1_1_aarch64"},
	{"darwin", "amd64", "macosx_12_0_x86_64"},
	{"darwin", "arm64", "macosx_12_0_arm64"},
	{"windows", "amd64", "win_amd64"},
}

func (p platform) String() string { return p.system + "/" + p.processor }

func platformNames() []string {
	names := make([]string, len(platforms))
	for i, p := range platforms {
		names[i] = p.String()
	}
	return names
}

func (p platform) programs() []string {
	if p.system == "linux" {
		return []string{"coflux", "coflux-node"}
	}
	return []string{"coflux"}
}

// has tells whether a kind of package exists for the platform.
func (p platform) has(kind string) bool {
	return p.system == "linux" || kind == "wheel" || kind == "archive"
}

// build compiles the programs of a platform into a directory and returns their files.
func (r release) build(ctx context.Context, p platform, dir string) ([]string, error) {
	args := []string{"build", "-trimpath", "-ldflags", "-s -w", "-o", dir + string(filepath.Separator)}
	var files []string
	for _, name := range p.programs() {
		args = append(args, "./cmd/"+name)
		if p.system == "windows" {
			name += ".exe"
		}
		files = append(files, filepath.Join(dir, name))
	}
	return files, r.runGo(ctx, []string{"GOOS=" + p.system, "GOARCH=" + p.processor}, args...)
}

// runGo runs Go, which says on its own what it downloads and what is wrong.
func (r release) runGo(ctx context.Context, env []string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"CGO_ENABLED=0", "GOTMPDIR=" + r.scratch})
	cmd.Stderr = r.talk
	// An interrupted Go waits for its compilers, so that none writes into the scratch directory while that is removed.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s: %w", args[0], err)
	}
	return nil
}
