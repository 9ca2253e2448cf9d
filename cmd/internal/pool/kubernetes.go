package pool

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The labels of a pool's Jobs and pods.
const poolLabel, launchLabel = "coflux/pool", "coflux/launch"

// podStartSeconds is the time for image pulls and init containers. A pod's deadline includes them, and
// the worker's time limit does not.
const podStartSeconds = 600

// kubernetes runs each worker as a Job. The ticket is in a Secret that is deleted with the Job.
type kubernetes struct {
	*File
	manifest  string // the template as JSON; "" until needed
	namespace string
}

// object is part of a manifest.
type object = map[string]any

// child returns the object under a key, and creates it if necessary.
func child(parent object, path ...string) object {
	for _, key := range path {
		next, ok := parent[key].(object)
		if !ok {
			next = object{}
			parent[key] = next
		}
		parent = next
	}
	return parent
}

func (k *kubernetes) kubectl(ctx context.Context, stdin any, args ...string) (string, error) {
	if err := k.readTemplate(ctx); err != nil {
		return "", err
	}
	c := command{args: append([]string{"kubectl"}, args...)}
	if k.namespace != "" {
		c.args = append(c.args, "--namespace="+k.namespace)
	}
	if stdin != nil {
		data, _ := json.Marshal(stdin) // it consists of JSON values
		c.stdin = string(data)
	}
	return k.run(ctx, c)
}

// readTemplate lets kubectl parse the template, and choose its namespace.
func (k *kubernetes) readTemplate(ctx context.Context) error {
	if k.manifest != "" {
		return nil
	}
	output, err := k.run(ctx, command{args: []string{"kubectl", "create", "--dry-run=client", "--validate=false", "--filename=-", "--output=json"}, stdin: k.text})
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", k.template, err)
	}
	var manifest object
	if json.Unmarshal([]byte(output), &manifest) != nil || manifest["kind"] != "Job" || workerContainer(manifest) == nil {
		return errors.New(k.template + " must contain one Job, with a container")
	}
	k.manifest = output
	k.namespace, _ = child(manifest, "metadata")["namespace"].(string)
	return nil
}

// workerContainer returns the first container of a Job, or nil.
func workerContainer(manifest object) (first object) {
	if containers, _ := child(manifest, "spec", "template", "spec")["containers"].([]any); len(containers) > 0 {
		first, _ = containers[0].(object)
	}
	return first
}

// jobManifest returns the template as a Job that runs one worker, once.
func (k *kubernetes) jobManifest(name string) object {
	var manifest object
	_ = json.Unmarshal([]byte(k.manifest), &manifest) // readTemplate has checked it
	spec, pod, container := child(manifest, "spec"), child(manifest, "spec", "template", "spec"), workerContainer(manifest)
	child(manifest, "metadata")["name"] = name
	for _, owner := range []object{manifest, child(spec, "template")} {
		labels := child(owner, "metadata", "labels")
		labels[poolLabel], labels[launchLabel] = name[:strings.LastIndex(name, "-")], name
	}
	spec["parallelism"], spec["completions"], spec["backoffLimit"] = 1, 1, 0
	if spec["podFailurePolicy"] == nil && spec["podReplacementPolicy"] != "TerminatingOrFailed" { // they exclude each other
		// A preempted pod is deleted, so the Job has to record the cause.
		spec["podFailurePolicy"] = object{"rules": []any{object{"action": "FailJob", "onPodConditions": []any{object{"type": disruptionTarget, "status": "True"}}}}}
	}
	if spec["ttlSecondsAfterFinished"] == nil {
		spec["ttlSecondsAfterFinished"] = 24 * 60 * 60 // in case no launcher is left to delete it
	}
	pod["restartPolicy"], pod["activeDeadlineSeconds"] = "Never", k.Spec.TimeLimit/1000+podStartSeconds // a Job's would include the queue
	if own, _ := pod["terminationGracePeriodSeconds"].(float64); k.checkpointGrace > 0 {
		pod["terminationGracePeriodSeconds"] = max(int64(own), k.stopSeconds())
	}
	if container["command"] == nil && container["args"] == nil {
		container["command"] = []string{"coflux", "pools", "worker"}
	}
	env, _ := container["env"].([]any)
	container["env"] = append(env, object{"name": TicketVar, "valueFrom": object{"secretKeyRef": object{"name": name, "key": TicketVar}}})
	return manifest
}

func (k *kubernetes) start(ctx context.Context, name, ticket string) error {
	if err := k.readTemplate(ctx); err != nil {
		return err
	}
	uid, err := k.kubectl(ctx, k.jobManifest(name), "create", "--filename=-", "--output=jsonpath={.metadata.uid}")
	if err != nil {
		return err
	}
	owner := object{"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": strings.TrimSpace(uid)}
	_, err = k.kubectl(ctx, object{"apiVersion": "v1", "kind": "Secret", "immutable": true, "stringData": object{TicketVar: ticket},
		"metadata": object{"name": name, "ownerReferences": []any{owner}}}, "create", "--filename=-")
	return err
}

// stop keeps the Job listed until its pod is gone.
func (k *kubernetes) stop(ctx context.Context, j job) error {
	_, err := k.kubectl(ctx, nil, "delete", "job", j.ID, "--cascade=foreground", "--wait=false", "--ignore-not-found")
	return err
}

func (k *kubernetes) logs(ctx context.Context, j job) (string, error) {
	return k.kubectl(ctx, nil, "logs", "--selector="+launchLabel+"="+j.ID, "--tail="+strconv.Itoa(logLines), "--all-containers", "--ignore-errors")
}
