package modules

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

func TestFit(t *testing.T) {
	t.Parallel()
	small := confine.Allocation{CPUs: 1, Memory: 1 << 20, Source: "the Slurm allocation"}

	s := Settings{Concurrency: 32, Resources: []string{"cpu=7"}}
	if warning := s.Fit(small, false); !strings.Contains(warning, "32 slots instead of 5") || strings.Contains(warning, "CPUs") || s.Concurrency != 32 || len(s.Resources) != 1 {
		t.Errorf("without FitAllocation: %+v, %q", s, warning)
	}
	s.FitAllocation = true
	if warning := s.Fit(small, false); warning != "" || s.Concurrency != 5 || !slices.Equal(s.Resources, []string{"memory=1048576", "cpu=7"}) {
		t.Errorf("with FitAllocation: %+v, %q", s, warning)
	}
	for _, fit := range []bool{false, true} {
		s = Settings{FitAllocation: fit, Concurrency: 32, Resources: []string{"cpu=7", "memory=1G"}}
		if warning := s.Fit(small, true); warning != "" || s.Concurrency != 32 || len(s.Resources) != 2 {
			t.Errorf("with explicit settings: %+v, %q", s, warning)
		}
		s = Settings{FitAllocation: fit, Concurrency: 32}
		if warning := s.Fit(confine.Allocation{}, false); warning != "" || s.Concurrency != 32 || len(s.Resources) != 0 {
			t.Errorf("without an allocation: %+v, %q", s, warning)
		}
	}
}
