package daemon

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestDurationFlagsAcceptDays(t *testing.T) {
	t.Parallel()
	noEnv := func(string) (string, bool) { return "", false }
	sets := []*pflag.FlagSet{newInitOptions().flags, newRecoverOptions(noEnv).flags, newAdminTokenOptions(noEnv).flags}
	for _, g := range newSettings().groups {
		sets = append(sets, g.flags)
	}
	for _, flags := range sets {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			if err := f.Value.Set("1d"); err != nil || f.Value.String() != "24h0m0s" {
				t.Errorf("--%s 1d is %s (%v): define it with human.DurationVar", f.Name, f.Value, err)
			}
			if f.Value.Set("999999d") == nil {
				t.Errorf("--%s 999999d has overflowed to %s", f.Name, f.Value)
			}
		})
	}
}

func TestConfigurationAcceptsDays(t *testing.T) {
	t.Parallel()
	file, s := filepath.Join(t.TempDir(), "node.toml"), newSettings()
	if err := os.WriteFile(file, []byte(`drain-timeout = "1.5d"`), 0o600); err != nil {
		t.Fatal(err)
	}
	err := s.parse([]string{"--config", file}, func(name string) (string, bool) { return "1d", name == envName("linger") })
	if err != nil || s.cfg.DrainTimeout != 36*time.Hour || s.cfg.Linger != 24*time.Hour {
		t.Errorf("%s and %s: %v", s.cfg.DrainTimeout, s.cfg.Linger, err)
	}
}
