package pool

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// FuzzLoad loads arbitrary pool files. An error must name the file. Otherwise, the flags in a
// ticket must describe the worker that the scheduler plans with.
func FuzzLoad(f *testing.F) {
	f.Add(minimal + "resources = {cpu = 8, memory = \"1.5GiB\", gpu = 1}\nprovides = {gpu = [\"a\", \"b\"], fast = true}\naccepts = \"x, y:1\"\n")
	f.Add(minimal + "max-hours-per-day = 1.5\nidle-timeout = \"90s\"\npoll-interval = \"1m\"\nhost = [\"m1\"]\nplatform = \"x86_64 glibc 2.28\"\n")
	f.Add(minimal + "provides = [\"a:b\", \"c\"]\nworker-args = [\"--log-json\"]\n[resources]\nlicense = 2.0\n")
	f.Add(strings.Replace(minimal, "process", "slurm", 1) + "template = \"t.sbatch\"\nname = \"gpu\"\n")
	f.Add(strings.Replace(minimal, "process", "podman", 1) + "image = \"worker\"\nargs = [\"--network=host\"]\n")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "template") && strings.ContainsAny(text, `/\`) {
			return // Load might read a file outside the test's directory
		}
		file, err := load(t, "p.toml", text)
		if err != nil {
			if !strings.Contains(err.Error(), "p.toml") {
				t.Errorf("the error does not name the file: %v", err)
			}
			return
		}
		spec := file.Spec
		if err := pools.CheckPoolSpec(spec); err != nil {
			t.Errorf("the leader would refuse the pool: %v", err)
		}
		ticket, err := ParseTicket(Ticket{Args: file.workerArgs("w")}.encode())
		if err != nil {
			t.Fatal(err)
		}
		flags := map[string][]string{}
		for _, arg := range ticket.Args {
			name, value, _ := strings.Cut(arg, "=")
			flags[name] = append(flags[name], value)
		}
		for name, want := range map[string]int64{"--time-limit": spec.TimeLimit, "--idle-timeout": spec.IdleTimeout} {
			if got, err := time.ParseDuration(strings.Join(flags[name], " ")); err != nil || got.Milliseconds() != want {
				t.Errorf("%s is %q, want %d ms", name, flags[name], want)
			}
		}
		for name, want := range map[string]state.Tags{"--provides": spec.Provides, "--accepts": spec.Accepts} {
			if got, err := query.ParseTags(flags[name]); err != nil || got.Canonical() != want.Canonical() {
				t.Errorf("%s is %q, want %q: %v", name, flags[name], want, err)
			}
		}
		if got, err := query.ParseResources(flags["--resource"]); err != nil || !maps.Equal(got, spec.Resources) {
			t.Errorf("--resource is %q, want %v: %v", flags["--resource"], spec.Resources, err)
		}
	})
}
