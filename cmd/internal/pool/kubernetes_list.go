package pool

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// resource has the fields that the driver reads from Jobs, pods and events.
type resource struct {
	Kind     string
	Metadata struct {
		Labels            map[string]string
		DeletionTimestamp string
	}
	Status struct {
		Phase, Reason, Message                   string
		Conditions                               []condition
		InitContainerStatuses, ContainerStatuses []struct {
			State struct{ Waiting, Terminated *containerState }
		}
	}
	InvolvedObject struct{ Name string }
	Message        string
}

type condition struct{ Type, Status, Reason, Message string }

type containerState struct {
	Reason, Message string
	ExitCode        int
}

// condition returns the condition with the given type and status, or nil.
func (r *resource) condition(kind, status string) *condition {
	for _, c := range r.Status.Conditions {
		if c.Type == kind && c.Status == status {
			return &c
		}
	}
	return nil
}

func joinReason(reason, message string) string { return strings.Trim(reason+": "+message, ": ") }

func (k *kubernetes) get(ctx context.Context, args ...string) ([]resource, error) {
	output, err := k.kubectl(ctx, nil, append([]string{"get", "--output=json"}, args...)...)
	if err != nil {
		return nil, err
	}
	var list struct{ Items []resource }
	if err := json.Unmarshal([]byte(output), &list); err != nil || list.Items == nil {
		return nil, fmt.Errorf("kubectl has not printed a list: %.200q", output)
	}
	return list.Items, nil
}

func (k *kubernetes) list(ctx context.Context, prefix string) ([]job, error) {
	items, err := k.get(ctx, "jobs,pods", "--selector="+poolLabel+"="+strings.TrimSuffix(prefix, "-"))
	if err != nil {
		return nil, err
	}
	jobs := kubernetesJobs(items)
	if slices.ContainsFunc(jobs, func(j job) bool { return j.Reason == noPodReason }) {
		// Only an event says that a quota or a policy has refused the pod.
		events, _ := k.get(ctx, "events", "--field-selector=reason=FailedCreate")
		for _, event := range events {
			if i := slices.IndexFunc(jobs, func(j job) bool { return j.Name == event.InvolvedObject.Name && j.Reason == noPodReason }); i >= 0 {
				jobs[i].Reason = event.Message
			}
		}
	}
	return jobs, nil
}

// disruptionTarget is the condition of a pod that is preempted or evicted.
const disruptionTarget = "DisruptionTarget"

const noPodReason = "the Job has no pod yet"

// kubernetesJobs returns a job for each launch that has a Job or a pod. The most alive pod decides.
func kubernetesJobs(items []resource) (jobs []job) {
	byName := map[string]job{}
	for _, item := range items {
		name := item.Metadata.Labels[launchLabel]
		if item.Kind != "Pod" {
			continue
		}
		state, reason := podState(&item)
		if other, ok := byName[name]; !ok || slices.Index(pools.JobStates, state) < slices.Index(pools.JobStates, other.State) {
			byName[name] = job{Name: name, ID: name, State: state, Reason: reason}
		}
	}
	for _, item := range items {
		name := item.Metadata.Labels[launchLabel]
		if _, hasPod := byName[name]; hasPod {
			continue
		}
		j := job{Name: name, ID: name, State: pools.JobPending, Reason: noPodReason}
		failure := cmp.Or(item.condition("Failed", "True"), item.condition("FailureTarget", "True"))
		if failure != nil && strings.Contains(failure.Message, disruptionTarget) {
			j.State, j.Reason = pools.JobPreempted, "its pod was preempted or evicted"
		} else if cmp.Or(failure, item.condition("Complete", "True")) != nil || item.Metadata.DeletionTimestamp != "" {
			j.State, j.Reason = pools.JobStopped, "its pod was deleted"
		}
		byName[name] = j
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		jobs = append(jobs, byName[name])
	}
	return jobs
}

func podState(pod *resource) (_ pools.JobState, reason string) {
	status, confirmed := pod.Status, len(pod.Status.ContainerStatuses) > 0
	for _, c := range slices.Concat(status.InitContainerStatuses, status.ContainerStatuses) {
		ended := c.State.Terminated
		confirmed = confirmed && ended != nil && ended.Reason != "ContainerStatusUnknown"
		if waiting := c.State.Waiting; waiting != nil {
			reason = cmp.Or(reason, joinReason(waiting.Reason, waiting.Message))
		} else if ended != nil && ended.ExitCode != 0 {
			reason = cmp.Or(reason, fmt.Sprintf("%s, exit status %d", joinReason(ended.Reason, ended.Message), ended.ExitCode))
		}
	}
	reason = cmp.Or(joinReason(status.Reason, status.Message), reason)
	switch disruption := pod.condition(disruptionTarget, "True"); {
	case status.Phase == "Pending":
		if c := pod.condition("PodScheduled", "False"); c != nil {
			reason = joinReason(c.Reason, c.Message)
		}
		return pools.JobPending, reason
	case status.Phase != "Succeeded" && status.Phase != "Failed":
		return pools.JobRunning, ""
	case disruption != nil:
		return pools.JobPreempted, joinReason(disruption.Reason, disruption.Message)
	case confirmed:
		return pools.JobExited, reason
	}
	return pools.JobStopped, reason
}
