package main

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// These tests compile nothing: a script replaces the go command. .ci/install and .ci/packages use
// the real one.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../../.."); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// fakeBuildScript is a fake go command that writes scripts in place of binaries.
const fakeBuildScript = `while [ "$1" != -o ]; do shift; done
mkdir -p "${2%/*}"
printf '#!/bin/sh\n# %s\necho built for %s\n' "$3" "$GOOS/$GOARCH" >"$2"`

// fakeGo returns a directory with an executable named go that runs script.
func fakeGo(t *testing.T, script string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

// runRelease runs the release command and returns its output directory.
func runRelease(t *testing.T, args ...string) string {
	t.Helper()
	t.Setenv("PATH", fakeGo(t, fakeBuildScript)+":"+os.Getenv("PATH"))
	out := t.TempDir()
	if err := run(t.Context(), append(args, "--out", out), io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	return out
}

func dirNames(dir string) []string {
	all, _ := fs.Glob(os.DirFS(dir), "*")
	return all
}

func TestPlatforms(t *testing.T) {
	heavy.Skip(t)
	nativeArchive := "coflux-" + version.Release + "-" + runtime.GOOS + "-" + runtime.GOARCH + ".tar.gz"
	if got := dirNames(runRelease(t, "--only", "archive")); !slices.Equal(got, []string{"SHA256SUMS", nativeArchive, "install.sh"}) {
		t.Errorf("by default: %v", got)
	}
	out := runRelease(t, "--all", "--only", "wheel,archive")
	check := exec.Command("sha256sum", "--check", "SHA256SUMS")
	check.Dir = out
	if output, err := check.CombinedOutput(); err != nil || strings.Count(string(output), ": OK") != 2*len(platforms)+1 {
		t.Errorf("with --all: %v\n%s", err, output)
	}
}

func TestUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"--only egg":                         `unknown kind "egg"`,
		"--platform plan9/386":               `unsupported platform "plan9/386": supported platforms are linux/amd64`,
		"--all --platform linux/amd64":       "use only one",
		"--platform darwin/arm64 --only deb": "nothing to build",
		"wheel":                              `unexpected argument "wheel"`,
		"--out go.mod":                       "cannot create the --out directory",
		"--notes=":                           "--notes needs a tag",
		"--notes v0.0.1":                     "the source version is " + version.Release,
	} {
		if err := run(t.Context(), strings.Fields(args), io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

func TestInterruptLeavesNoFiles(t *testing.T) {
	out, tmp := t.TempDir(), t.TempDir()
	t.Setenv("PATH", fakeGo(t, `mkdir "$GOTMPDIR/go-build1"; echo busy >&2; exec sleep 600`)+":"+os.Getenv("PATH"))
	t.Setenv("TMPDIR", tmp)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	stderrReader, stderrWriter := io.Pipe()
	defer stderrWriter.Close()
	go func() {
		for lines := bufio.NewScanner(stderrReader); lines.Scan(); {
			if lines.Text() == "busy" {
				interrupt()
			}
		}
	}()
	if err := run(ctx, []string{"--out", out}, io.Discard, stderrWriter); err == nil || !strings.HasPrefix(err.Error(), "interrupted") {
		t.Errorf("run returned %v", err)
	}
	if leftover := append(dirNames(out), dirNames(tmp)...); len(leftover) > 0 {
		t.Errorf("run left files behind: %v", leftover)
	}
}

// Every package must carry the license files. TestWheelLicenseFiles checks the wheel, and
// .ci/packages checks the installed .deb and container image.
func TestPackagesIncludeLicenseFiles(t *testing.T) {
	archives, _ := filepath.Glob(filepath.Join(runRelease(t, "--all", "--only", "archive"), "*.tar.gz"))
	if len(archives) != len(platforms) {
		t.Fatalf("archives: %v", archives)
	}
	listings := map[string]string{}
	for _, archive := range archives {
		out, err := exec.Command("tar", "-tzf", archive).Output()
		if err != nil {
			t.Fatal(err)
		}
		listings[filepath.Base(archive)] = string(out)
	}
	for _, name := range []string{"nfpm.yaml", "Containerfile"} {
		listings[name] = readFile(t, filepath.Join(systemDir, name))
	}
	for name, listing := range listings {
		if !strings.Contains(listing, "LICENSE") || !strings.Contains(listing, noticesFile) {
			t.Errorf("%s lacks a license file:\n%s", name, listing)
		}
	}
}

// TestWheelHasLauncher checks the wheel, and .ci/packages runs the installed links.
func TestPackagesLinkNodeToProgram(t *testing.T) {
	archives, _ := filepath.Glob(filepath.Join(runRelease(t, "--only", "archive"), "*.tar.gz"))
	listing, err := exec.Command("tar", "-tvzf", archives[0]).Output()
	if err != nil || !strings.Contains(string(listing), "/coflux-node -> coflux\n") {
		t.Errorf("the archive lacks the link: %v\n%s", err, listing)
	}
	for name, link := range map[string]string{
		"nfpm.yaml":     "{src: coflux, dst: /usr/bin/coflux-node, type: symlink}",
		"Containerfile": "ln -s coflux /usr/local/bin/coflux-node",
	} {
		if !strings.Contains(readFile(t, filepath.Join(systemDir, name)), link) {
			t.Errorf("%s lacks %q", name, link)
		}
	}
}

func TestNotes(t *testing.T) {
	const released = "## 0.2.0 - 2027-01-31\n\ntwo\n\n### Added\n\nmore\n\n## 0.1.0 - 2027-01-01\n\none\n"
	for _, c := range []struct{ name, changelog, release, want string }{
		{"the newest release", released, "0.2.0", "two\n\n### Added\n\nmore"},
		{"an earlier release", released, "0.1.0", ""},
		{"a prefix", released, "0.2", ""},
		{"unreleased changes", "## Unreleased\n\nthree\n\n" + released, "0.2.0", ""},
		{"no date", "## 0.3.0 - Unreleased\n\nthree\n\n" + released, "0.3.0", ""},
		{"no text", "## 0.3.0 - 2027-02-01\n\n" + released, "0.3.0", ""},
	} {
		if got, err := releaseNotes("# Changelog\n\n"+c.changelog, c.release); got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: %q, %v, want %q", c.name, got, err, c.want)
		}
	}
	var p project
	p.URLs.Source = "https://x"
	want := fmt.Sprintf("[a](https://x/blob/v%s/a.md#b) ![c](https://x/raw/v%[1]s/c.png) [d](https://d) [e](#e)", version.Release)
	if got := p.withAbsoluteLinks("[a](a.md#b) ![c](c.png) [d](https://d) [e](#e)"); got != want {
		t.Errorf("links: %s", got)
	}
	if strings.HasSuffix(version.Release, "-dev") {
		return // between two releases
	}
	var notes strings.Builder
	if err := run(t.Context(), []string{"--notes", "v" + version.Release}, &notes, io.Discard); err != nil || !strings.Contains(notes.String(), "### ") {
		t.Errorf("release notes: %v\n%s", err, notes.String())
	}
}

func TestInstallScript(t *testing.T) {
	heavy.Skip(t)
	dist := runRelease(t, "--all", "--only", "archive")
	server := httptest.NewServer(http.FileServer(http.Dir(dist)))
	defer server.Close()
	expect := func(programs int, want string, args ...string) {
		t.Helper()
		installDir, tmp := filepath.Join(t.TempDir(), "my bin"), t.TempDir()
		cmd := exec.Command("sh", append([]string{filepath.Join(dist, "install.sh"), "--to", installDir}, args...)...)
		cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
		output, err := cmd.CombinedOutput()
		if !strings.Contains(string(output), want) || (err == nil) != (programs > 0) || len(dirNames(installDir)) != programs || len(dirNames(tmp)) > 0 {
			t.Errorf("%v: %v, installed %v, left %v, want %q in:\n%s", args, err, dirNames(installDir), dirNames(tmp), want, output)
		}
		if target, err := os.Readlink(filepath.Join(installDir, "coflux-node")); programs > 0 && target != "coflux" {
			t.Errorf("%v: coflux-node is not a link to coflux: %q, %v", args, target, err)
		}
	}
	successOutput := "built for " + runtime.GOOS + "/" + runtime.GOARCH + "\nThese programs are not on your PATH"
	expect(2, successOutput)
	_, curlErr := exec.LookPath("curl")
	if _, wgetErr := exec.LookPath("wget"); curlErr == nil || wgetErr == nil {
		expect(2, successOutput, "--from", server.URL+"/")
		expect(0, "/none/SHA256SUMS cannot be read", "--from", server.URL+"/none")
	} else {
		expect(0, "downloads need curl or wget", "--from", server.URL)
	}
	expect(0, "SHA256SUMS cannot be read", "--from", t.TempDir())
	expect(0, "lists no archive for this machine", "--from", runRelease(t, "--platform", "windows/amd64"))
	expect(0, "go.mod cannot be written", "--to", "go.mod")
	expect(0, "--from needs a value", "--from")
	expect(0, "--form is not a valid option", "--form", dist)

	archive := filepath.Join(dist, "coflux-"+version.Release+"-"+runtime.GOOS+"-"+runtime.GOARCH+".tar.gz")
	if err := os.Truncate(archive, 100); err != nil {
		t.Fatal(err)
	}
	expect(0, "does not match its checksum")
	if err := errors.Join(os.Link(archive, strings.Replace(archive, "coflux-"+version.Release, "coflux-0.0.1", 1)), writeChecksums(dist)); err != nil {
		t.Fatal(err)
	}
	expect(0, "several versions")
}

// If the backend cannot build, pip shows a one-line message that explains why.
func TestBackendReportsMissingPrerequisites(t *testing.T) {
	heavy.Skip(t)
	python, err := exec.Command("python3", "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ hook, path, want string }{
		{"build_wheel", t.TempDir(), "but 'go' was not found on PATH: get it with"},
		{"build_wheel", fakeGo(t, "echo go version go1.9.8 linux/amd64"), "/go is Go 1.9: get it with"},
		{"build_wheel", fakeGo(t, "echo go version go1.24.4 linux/amd64"), "is Go 1.24 and is not allowed to download a newer one (set GOTOOLCHAIN=auto"},
		{"build_wheel", fakeGo(t, "echo go: download go1.26.12: no such host >&2; exit 1"), "set GOTOOLCHAIN=local"},
		{"build_wheel", fakeGo(t, "echo go: toolchain not available >&2; exit 1"), "printed 'go: toolchain not available': get it with"},
		{"build_wheel", fakeGo(t, `[ "$1" = version ] && echo go version go1.100.0 linux/amd64`), "could not be built"},
		{"build_editable", "", "run 'pip install .' after each change"},
		{"build_sdist", "", "with --wheel"},
	} {
		cmd := exec.Command(string(python), "-B", "-c", "import backend; backend."+c.hook+"('.')")
		cmd.Env = append(os.Environ(), "PYTHONPATH=cmd/internal/dev/release/python", "PATH="+c.path)
		if output, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(output), c.want) || strings.Count(string(output), "\n") != 1 {
			t.Errorf("%v, want one line with %q:\n%s", err, c.want, output)
		}
	}
}

//go:embed system/coflux-node.service
var serviceUnit string

// Tasks inherit every restriction of the service, so check what a new setting breaks:
//
//   - RestrictSUIDSGID, which DynamicUser implies: openat2, and copies of a setgid directory.
//   - ProtectKernelTunables, ProtectKernelLogs and ProtectHostname: sandboxes such as bubblewrap,
//     which cannot mount /proc while a part of it is covered, or set their own hostname.
//   - LockPersonality: setarch -R, and the sanitizers and debuggers that do the same.
//   - RestrictRealtime: any scheduling policy with SCHED_RESET_ON_FORK. The default RLIMIT_RTPRIO
//     already refuses real-time policies.
//   - PrivateDevices, DevicePolicy, DeviceAllow and ProtectClock: GPUs.
func TestServiceHasOnlyCheckedRestrictions(t *testing.T) {
	t.Parallel()
	unrestrictive := strings.Fields(`Description Wants After StartLimitIntervalSec User Group StateDirectory
		StateDirectoryMode WorkingDirectory EnvironmentFile ExecStart Restart RestartSec RestartPreventExitStatus
		SuccessExitStatus KillMode TimeoutStopSec Delegate OOMPolicy LimitNOFILE AmbientCapabilities WantedBy`)
	want := []string{
		"CapabilityBoundingSet=CAP_SETUID CAP_SETGID CAP_KILL",
		"NoNewPrivileges=yes",
		"ProtectSystem=full",
		"ProtectKernelModules=yes",
	}
	var got []string
	for line := range strings.SplitSeq(serviceUnit, "\n") {
		name, _, isSetting := strings.Cut(line, "=")
		if isSetting && !strings.HasPrefix(name, "#") && !slices.Contains(unrestrictive, name) {
			got = append(got, line)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the restrictions are %q, want %q", got, want)
	}
}

func TestPythonVersion(t *testing.T) {
	t.Parallel()
	for release, want := range map[string]string{"1.2.3": "1.2.3", "1.2.3-dev": "1.2.3.dev0", "1.0.0-rc1": "1.0.0rc1", "1.0.0-rc.12": "1.0.0rc12"} {
		if got := pythonVersion(release); got != want {
			t.Errorf("pythonVersion(%q) = %q, want %q", release, got, want)
		}
	}
}
