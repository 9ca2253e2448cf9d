package pool

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// This file finds jobs on other clusters. Each cluster is listed separately, because squeue silently
// omits one that is down from --federation and from a list in --clusters.

// localCluster stands for the cluster of the launcher's machine.
const localCluster = ""

// clusterSuffix ends the name of a file in log-dir that holds the cluster of a job. The template does
// not suffice, because it may have changed, and a site's wrapper of sbatch may choose the cluster.
const clusterSuffix = ".cluster"

var (
	clustersDirective = regexp.MustCompile(`(?m)^#SBATCH[^#\n]*[ \t](?:-M[ \t]*|--clusters?[= \t]+)["']?([\w.,-]+)`)
	submittedCluster  = regexp.MustCompile(`(?m)^\d+;([\w.-]+)$`)
	siblingCluster    = regexp.MustCompile(`(?m)^Sibling:\s+([\w.-]+):`)
)

// onCluster returns a Slurm command for one cluster, without the variables that would filter its jobs.
func onCluster(cluster string, args ...string) command {
	if cluster != localCluster {
		args = slices.Insert(args, 1, "--clusters="+cluster)
	}
	return command{args: args, dropEnv: []string{"SQUEUE_", "SCANCEL_", "SLURM_CLUSTERS="}}
}

// targetClusters returns the clusters among which sbatch is expected to choose.
func (s *slurm) targetClusters() []string {
	var names string
	for _, match := range clustersDirective.FindAllStringSubmatch(s.text[:headerLength(s.text)], -1) {
		names = match[1]
	}
	if names = cmp.Or(os.Getenv("SLURM_CLUSTERS"), os.Getenv("SBATCH_CLUSTERS"), names); names == "all" {
		return []string{localCluster}
	}
	return strings.Split(names, ",")
}

func (s *slurm) clusterFile(name string) string {
	return filepath.Join(string(s.logDir), name+clusterSuffix)
}

// recordCluster stores the cluster in the output of sbatch, if there is one.
func (s *slurm) recordCluster(name, output string) error {
	if match := submittedCluster.FindStringSubmatch(output); match != nil {
		return atomicfile.Write(s.clusterFile(name), []byte(match[1]), atomicfile.Options{})
	}
	return nil
}

// recordedClusters returns the stored clusters by job name.
func (s *slurm) recordedClusters(prefix string) (map[string]string, error) {
	entries, err := os.ReadDir(string(s.logDir))
	if err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	clusters := map[string]string{}
	for _, entry := range entries {
		if name, ok := strings.CutSuffix(entry.Name(), clusterSuffix); ok && strings.HasPrefix(name, prefix) {
			cluster, err := os.ReadFile(s.clusterFile(name))
			if err != nil {
				return nil, err
			}
			clusters[name] = string(cluster)
		}
	}
	return clusters, nil
}

// list fails if a cluster with a recorded job does not respond, or if no target cluster does.
func (s *slurm) list(ctx context.Context, prefix string) ([]job, error) {
	recorded, err := s.recordedClusters(prefix)
	if err != nil {
		return nil, err
	}
	s.held = map[string]bool{}
	l := &slurmListing{slurm: s, prefix: prefix, errs: map[string]error{}}
	var targetErrs []error
	for _, cluster := range s.targetClusters() {
		targetErrs = append(targetErrs, l.add(ctx, cluster))
	}
	if !slices.Contains(targetErrs, nil) {
		return nil, targetErrs[0]
	}
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		if err := l.add(ctx, recorded[name]); err != nil {
			return nil, fmt.Errorf("%w. If cluster %s has been retired, delete %s", err, recorded[name], s.clusterFile(name))
		}
	}
	_ = l.add(ctx, localCluster) // it has at most the jobs of an earlier template
	l.followRevoked(ctx)
	for name := range recorded {
		if !slices.ContainsFunc(slices.Concat(l.jobs, l.revoked), func(j job) bool { return j.Name == name }) {
			_ = os.Remove(s.clusterFile(name)) // the next list tries again
		}
	}
	s.logDir.prune(s.Name, l.jobs)
	return l.jobs, nil
}

// slurmListing merges the jobs of several clusters.
type slurmListing struct {
	*slurm
	prefix        string
	errs          map[string]error // for each cluster that was queried
	jobs, revoked []job
}

// add lists a cluster, unless it has done so. Of the copies of a job, it keeps the most alive.
func (l *slurmListing) add(ctx context.Context, cluster string) error {
	if err, done := l.errs[cluster]; done {
		return err
	}
	jobs, err := l.listCluster(ctx, cluster, l.prefix)
	l.errs[cluster] = err
	for _, j := range jobs {
		switch i := l.indexOf(j); {
		case j.State == jobRevoked:
			l.revoked = append(l.revoked, j)
		case i < 0:
			l.jobs = append(l.jobs, j)
		case slices.Index(pools.JobStates, j.State) < slices.Index(pools.JobStates, l.jobs[i].State):
			l.jobs[i] = j
		}
	}
	return err
}

// indexOf returns the index of a job's copy from any cluster, or -1.
func (l *slurmListing) indexOf(j job) int {
	number, _ := splitJobID(j.ID)
	return slices.IndexFunc(l.jobs, func(other job) bool {
		otherNumber, _ := splitJobID(other.ID)
		return other.Name == j.Name && otherNumber == number
	})
}

// followRevoked adds the jobs that a federation has moved. One that may be on an unreachable
// cluster counts as pending, so that the pool continues on the others.
func (l *slurmListing) followRevoked(ctx context.Context) {
	siblingErrs := map[string]error{} // by origin
	for _, j := range l.revoked {
		_, origin := splitJobID(j.ID)
		if _, done := siblingErrs[origin]; !done && l.indexOf(j) < 0 {
			siblingErrs[origin] = l.addSiblings(ctx, origin)
		}
		if err := siblingErrs[origin]; err != nil && l.indexOf(j) < 0 {
			j.State, j.Reason = pools.JobPending, "it has moved to another cluster of the federation: "+err.Error()
			l.jobs = append(l.jobs, j)
		}
	}
}

// addSiblings lists the other clusters in the federation of origin, and returns the first error.
func (l *slurmListing) addSiblings(ctx context.Context, origin string) error {
	output, err := l.run(ctx, onCluster(origin, "scontrol", "show", "federation"))
	for _, match := range siblingCluster.FindAllStringSubmatch(output, -1) {
		err = cmp.Or(err, l.add(ctx, match[1]))
	}
	return err
}

// joinJobID returns the ID of a job as sbatch --parsable prints it.
func joinJobID(number, cluster string) string { return strings.TrimSuffix(number+";"+cluster, ";") }

func splitJobID(id string) (number, cluster string) {
	number, cluster, _ = strings.Cut(id, ";")
	return number, cluster
}
