package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"
)

// platform is a release target: its GOOS, its GOARCH and its Python wheel platform tag.
type platform struct{ goos, goarch, tag string }

// Nodes run on Linux and macOS; Windows gets only the client. The programs for Linux are statically
// linked, so they run with any C library. The minimum macOS version is the oldest that Go supports.
var platforms = []platform{
	{"linux", "amd64", "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64"},
	{"linux", "arm64", "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64"},
	{"darwin", "amd64", "macosx_12_0_x86_64"},
	{"darwin", "arm64", "macosx_12_0_arm64"},
	{"windows", "amd64", "win_amd64"},
}

func (p platform) String() string { return p.goos + "/" + p.goarch }

func platformNames() []string {
	names := make([]string, len(platforms))
	for i, p := range platforms {
		names[i] = p.String()
	}
	return names
}

// runsNodes reports whether the packages for p have coflux-node, which is another name for coflux.
func (p platform) runsNodes() bool { return p.goos != "windows" }

// executable returns the file name of a program on p.
func (p platform) executable(name string) string {
	if p.goos == "windows" {
		return name + ".exe"
	}
	return name
}

// supports reports whether the given kind of package exists for p.
func (p platform) supports(kind string) bool {
	return p.goos == "linux" || kind == "wheel" || kind == "archive"
}

// The main packages of coflux, and of what stands in for the link coflux-node in wheels.
const (
	programPackage  = "./cmd/coflux"
	launcherPackage = "./cmd/internal/dev/release/launcher"
)

// build compiles a main package for p into file.
func (r release) build(ctx context.Context, p platform, mainPackage, file string) error {
	env := []string{"GOOS=" + p.goos, "GOARCH=" + p.goarch}
	return r.runGo(ctx, env, "build", "-trimpath", "-ldflags", "-s -w", "-o", file, mainPackage)
}

// runGo runs the go command, which reports its own downloads and errors on stderr.
func (r release) runGo(ctx context.Context, env []string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"CGO_ENABLED=0", "GOTMPDIR=" + r.scratch})
	cmd.Stderr = r.stderr
	// On interrupt, go waits for its compilers, so that none writes to the scratch directory while
	// it is being removed.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s: %w", args[0], err)
	}
	return nil
}
