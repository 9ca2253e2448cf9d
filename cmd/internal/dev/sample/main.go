// Command sample generates the data directory of a mesh that has been busy for 18 days, for trying
// out the web UI and the command line:
//
//	go run ./cmd/internal/dev/sample /tmp/sample
//	go run ./cmd/coflux-node --name rome --data-dir /tmp/sample/data --path /tmp/sample/code --repo sales --http-port 7801 --gossip-port 7802 --peer-port 7803
//
// It has 35 workflows in 9 modules, and about 2,700 runs in all states, with users, schedules,
// triggers, webhooks, questions, events, state, secrets, a calendar, a deployment, logs, metrics
// and files. Two runs have 5,000 steps, one has printed 200,000 lines, one trigger is late and
// another is failing, and node lisbon is unreachable. The rows are the same as on a real node,
// because scheduler.Step decides them all.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: sample DIRECTORY")
		os.Exit(2)
	}
	if err := write(context.Background(), os.Args[1], time.Now()); err != nil {
		fmt.Fprintln(os.Stderr, "sample:", err)
		os.Exit(1)
	}
}

// write generates the sample in dir, which must be empty or not exist.
func write(ctx context.Context, dir string, now time.Time) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := writeCode(filepath.Join(dir, "code")); err != nil {
		return err
	}
	m, err := open(ctx, dir, now)
	if err != nil {
		return err
	}
	if err := m.simulate(); err != nil {
		return fmt.Errorf("after %s: %w", time.UnixMilli(m.now), err)
	}
	return m.close()
}
