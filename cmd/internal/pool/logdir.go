package pool

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// logRetention is how long the output of a job is kept after its last line.
const logRetention = 7 * 24 * time.Hour

// logDir is the directory for the output of jobs whose engine does not keep it.
type logDir string

func openLogDir(f *File) (logDir, error) {
	dir := f.logDir
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("set log-dir in the pool file: %w", err)
		}
		dir = filepath.Join(cmp.Or(os.Getenv("XDG_STATE_HOME"), filepath.Join(home, ".local", "state")), "coflux", "pools")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("cannot create log-dir: %w", err)
	}
	return logDir(dir), nil
}

func (d logDir) path(jobName string) string { return filepath.Join(string(d), jobName+".log") }

func (d logDir) tail(jobName string) (string, error) {
	file, err := os.Open(d.path(jobName))
	if os.IsNotExist(err) {
		return "(the job has not written " + d.path(jobName) + ": it did not start, or its machine lacks that directory)", nil
	} else if err != nil {
		return "", err
	}
	defer file.Close()
	_, _ = file.Seek(-16<<10, io.SeekEnd) // a shorter file is read from its start
	data, err := io.ReadAll(io.LimitReader(file, 32<<10))
	return string(data), err
}

// prune removes old logs of the jobs of a pool and its checks that no longer exist.
func (d logDir) prune(pool string, jobs []job) {
	exists := map[string]bool{}
	for _, j := range jobs {
		exists[j.Name] = true
	}
	entries, _ := os.ReadDir(string(d)) // the next list tries again
	for _, entry := range entries {
		if name, isLog := strings.CutSuffix(entry.Name(), ".log"); isLog && strings.HasPrefix(name, "coflux-"+pool+"-") && !exists[name] {
			if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > logRetention {
				_ = os.Remove(d.path(name))
			}
		}
	}
}
