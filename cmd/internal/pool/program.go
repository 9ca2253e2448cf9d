package pool

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// program is a user's own driver. The guide to pools describes its subcommands.
type program struct{ *File }

func (p *program) call(ctx context.Context, subcommand, argument, stdin string) (string, error) {
	return p.run(ctx, command{args: []string{p.driver, subcommand, argument}, stdin: stdin, withStderr: subcommand == "logs",
		env: []string{fmt.Sprintf("COFLUX_POOL_TIME_LIMIT=%d", p.Spec.TimeLimit/1000)}})
}

func (p *program) start(ctx context.Context, name, ticket string) error {
	_, err := p.call(ctx, "start", name, ticket+"\n")
	return err
}

func (p *program) list(ctx context.Context, prefix string) (jobs []job, err error) {
	output, err := p.call(ctx, "list", prefix, "")
	for line := range strings.Lines(output) {
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		if len(fields) < 3 || len(fields[1]) > pools.MaxJobID || !slices.Contains(pools.JobStates, pools.JobState(fields[2])) {
			return nil, fmt.Errorf("the driver has printed %.200q, but list must print NAME ID STATE [REASON] with one of the states %v", redact(strings.TrimSpace(line)), pools.JobStates)
		}
		jobs = append(jobs, job{Name: fields[0], ID: fields[1], State: pools.JobState(fields[2]), Reason: strings.Join(fields[3:], " ")})
	}
	return jobs, err
}

func (p *program) stop(ctx context.Context, j job) error {
	_, err := p.call(ctx, "stop", j.ID, "")
	return err
}

func (p *program) logs(ctx context.Context, j job) (string, error) {
	return p.call(ctx, "logs", j.ID, "")
}
