package confine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestJobEndTime(t *testing.T) {
	for name, c := range map[string]struct {
		job, variable, squeue string
		want                  int64
	}{
		"outside a job":   {variable: "9000000000"},
		"Slurm 23.02":     {job: "7", variable: "9000000000", want: 9000000000},
		"an extended job": {job: "7", variable: "1000", squeue: "echo 7 9000000001", want: 9000000001},
		"an array":        {job: "7", squeue: "echo 71 9000000001; echo 7 9000000002", want: 9000000002},
		"no time limit":   {job: "7", squeue: "echo 7 NONE"},
		"no controller":   {job: "7", squeue: "exit 1"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "squeue"), []byte("#!/bin/sh\n"+c.squeue), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		t.Setenv("SLURM_JOB_ID", c.job)
		t.Setenv("SLURM_JOB_END_TIME", c.variable)
		if end, ok := JobEndTime(t.Context()); ok != (c.want != 0) || ok && end.Unix() != c.want {
			t.Errorf("%s: %v, %v, want %d", name, end, ok, c.want)
		}
	}
}
