package pool

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const minimal = "driver = \"process\"\ntime-limit = \"1h\"\nmax-workers = 20\n"

func load(t *testing.T, name, text string) (*File, error) {
	t.Helper()
	dir := t.TempDir()
	for file, content := range map[string]string{name: text, "t.sbatch": "\ufeff#!/bin/sh\r\n#SBATCH -c 2\r\n", "t.csh": "#!/bin/tcsh\n"} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Load(filepath.Join(dir, name), func(args []string) error {
		if slices.Contains(args, "--nope") {
			return errors.New("unknown flag")
		}
		return nil
	})
}

func TestDefaults(t *testing.T) {
	t.Parallel()
	f, err := load(t, "Big_GPU.toml", "\ufeff"+strings.ReplaceAll(minimal+"resources.cpu = 8\nresources.memory = \"1.5GiB\"\nprovides = {gpu = [\"a\", \"b\"], fast = true}\naccepts = \"x, y:1\"\n", "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	if f.Name != "big-gpu" || f.Spec.MaxPending != 10 || f.PollInterval != 5*time.Second {
		t.Errorf("%+v", f)
	}
	got := strings.Join(slices.Sorted(slices.Values(f.workerArgs("w"))), " ")
	if want := "--accepts=x:true --accepts=y:1 --concurrency=8 --connect-timeout=5m --deployed --idle-timeout=5m0s --name=w --provides=fast:true --provides=gpu:a --provides=gpu:b " +
		"--resource=cpu=8 --resource=memory=1610612736 --time-limit=1h0m0s"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestMistakesNameTheirKeyAndLine(t *testing.T) {
	t.Parallel()
	slurm := strings.Replace(minimal, "process", "slurm", 1)
	for text, want := range map[string]string{
		"driver = \"process\"\nmax-workers = 1\n": "p.toml: time-limit is required",
		slurm:                                                              "p.toml: template is required",
		minimal + "max_pending = 2":                                        ":4: max_pending is not a key of a pool file: did you mean max-pending?",
		minimal + "cache-dir = \"$SCRATCH/c\"":                             ":4: cache-dir does not expand variables",
		minimal + "gpu = 1":                                                ":4: gpu is not a key of a pool file: put it in resources",
		minimal + "idle-timeout = 5m":                                      ":4: 'idle-timeout = 5m' is not valid TOML",
		minimal + "idle-timeout = 300":                                     ":4: idle-timeout must be a duration in quotes",
		minimal + "\n\nidle-timeout = \"1h\"":                              ":6: idle-timeout must be from 1s to half of time-limit",
		minimal + "max-hours-per-day = 0.5":                                ":4: max-hours-per-day is less than time-limit",
		minimal + "max-hours-per-day = 0":                                  ":4: max-hours-per-day must be a positive number",
		minimal + "python = 3.10":                                          ":4: python must be a non-empty string in quotes",
		minimal + "name = \"My pool\"":                                     ":4: name must have 1 to 20 lowercase letters",
		minimal + "image = \"x\"":                                          ":4: image is only for the drivers podman, docker",
		minimal + "resources.memory = 64":                                  ":4: resources has memory = 64, which must be a size",
		minimal + "[resources]\nmax-pending = 1":                           ":4: resources contains the key max-pending: move that above the table",
		minimal + "[resources]\nconcurrency = 4":                           ":4: resources contains the key concurrency",
		minimal + "resources = {cpus = 2}":                                 ":4: resources has cpus: did you mean cpu?",
		minimal + "provides = [\"a b\"]":                                   ":4: provides is invalid",
		minimal + "worker-args = [\"--concurrency=2\"]":                    ":4: worker-args must not have --concurrency",
		minimal + "worker-args = [\"--nope\"]":                             ":4: worker-args is invalid: unknown flag",
		slurm + "template = \"none\"":                                      ":4: template cannot be read",
		slurm + "template = \"t.csh\"":                                     ":4: template must be a script for sh",
		"driver = \"pbs\"":                                                 ":1: driver must be one of slurm",
		"driver = \"./t.csh\"":                                             ":1: driver must be an executable file",
		strings.Replace(slurm, "1h", "90s", 1) + "template = \"t.sbatch\"": ":2: time-limit must be whole minutes",
	} {
		if _, err := load(t, "p.toml", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// Whatever value a key has, the file is accepted, or the error has that key and its line.
func TestAnyValueIsAcceptedOrLocated(t *testing.T) {
	t.Parallel()
	values := []string{`""`, `"x"`, `"-x"`, `"1s"`, `"9999h"`, `0`, `-1`, `7`, `9223372036854775807`, `1.5`, `nan`, `inf`, `true`, `2026-01-01`, `[]`, `[1]`, `["a"]`, `[["a"]]`, `{}`, `{a = 1}`, `{a = {b = 1}}`, `{cpu = -1}`}
	rng := rand.New(rand.NewPCG(1, 1))
	for _, key := range fileKeys {
		for _, value := range values {
			lines := slices.DeleteFunc(strings.Split(minimal, "\n"), func(l string) bool { return strings.HasPrefix(l, key.name+" ") })
			at := rng.IntN(len(lines) + 1)
			_, err := load(t, "p.toml", strings.Join(slices.Insert(lines, at, key.name+" = "+value), "\n"))
			if want := fmt.Sprintf("p.toml:%d: %s ", at+1, key.name); err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s = %s: %v, want %q", key.name, value, err, want)
			}
		}
	}
}

func TestDigestIgnoresTheLimits(t *testing.T) {
	t.Parallel()
	const tags = "provides = [\"a\", \"b\"]\naccepts = [\"c\"]\n"
	original, _ := load(t, "p.toml", minimal+tags)
	for setting, isSame := range map[string]bool{"# a comment": true, "max-pending = 1": true, "max-hours-per-day = 9": true, "concurrency = 2": false, `host = "m1"`: false} {
		if f, err := load(t, "p.toml", minimal+tags+setting); err != nil || (f.Spec.Digest == original.Spec.Digest) != isSame {
			t.Errorf("%s: %v, want the same digest: %v", setting, err, isSame)
		}
	}
}

func TestExamplesLoad(t *testing.T) {
	t.Parallel()
	paths, _ := filepath.Glob("../../../examples/pools/*.toml")
	if len(paths) != 3 {
		t.Errorf("examples: %v", paths)
	}
	for _, path := range paths {
		if _, err := Load(path, func([]string) error { return nil }); err != nil {
			t.Error(err)
		}
	}
}
