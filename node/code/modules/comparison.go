package modules

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// CompareCode implements base.Modules.
func (mods *Modules) CompareCode(workspace, from, to string) []state.FunctionChange {
	mods = mods.forWorkspace(workspace)
	return compareTargets(mods.importedTargets(from), mods.importedTargets(to))
}

// CodeDigests implements base.Modules.
func (mods *Modules) CodeDigests(
	ctx context.Context,
	workspace string,
	code apitype.DeploymentCode,
) (state.CodeDigests, error) {
	digests := state.CodeDigests{Code: state.CodeID(code.Deployment, code.Bundle, code.Imports, code.Environment)}
	if mods = mods.forWorkspace(workspace); mods.ServedWorkspace(mods.Store.View()) != workspace {
		return digests, errors.New("this node no longer serves the workspace")
	}
	_, release, err := mods.deployments.acquire(ctx, code)
	if err != nil {
		return digests, err
	}
	defer release()
	targets, err := mods.Pool.Catalog.HashTargets(ctx, digests.Code)
	packages := fmt.Sprintf("%x", sha256.Sum256(code.Environment)) // any function may depend on them
	for _, t := range targets {
		digests.Functions = append(digests.Functions, state.FunctionDigest(t.Module, t.Name, t.CodeHash+packages))
	}
	slices.Sort(digests.Functions)
	digests.Functions = slices.Compact(digests.Functions)
	return digests, err
}

func compareTargets(from, to []protocol.Target) (changes []state.FunctionChange) {
	type function struct{ module, name, kind string }
	others, seen := map[function]protocol.Target{}, map[function]bool{}
	for _, t := range to {
		others[function{t.Module, t.Name, t.Type}] = t
	}
	for _, t := range from {
		key := function{t.Module, t.Name, t.Type}
		if seen[key] { // several modules may import a function
			continue
		}
		seen[key] = true
		change := state.FunctionChange{Missing: true}
		if other, exists := others[key]; exists {
			change = compareTarget(t, other)
		}
		if change.Missing || change.Once || change.Cache || change.Parameters {
			change.Module, change.Name = t.Module, t.Name
			changes = append(changes, change)
		}
	}
	return changes
}

func compareTarget(from, to protocol.Target) state.FunctionChange {
	change := state.FunctionChange{Once: from.Once != to.Once, Cache: !reflect.DeepEqual(from.Cache, to.Cache)}
	for _, p := range from.Parameters {
		isRetyped := func(other protocol.Parameter) bool {
			return other.Name == p.Name && (!reflect.DeepEqual(other.Annotation, p.Annotation) || !bytes.Equal(other.Schema, p.Schema))
		}
		if slices.ContainsFunc(to.Parameters, isRetyped) {
			change.Retyped = append(change.Retyped, p.Name)
		}
	}
	if change.Retyped != nil || from.Signature != to.Signature || !bytes.Equal(from.TaskSignature, to.TaskSignature) {
		change.Parameters, change.Signature = true, state.Signature(to.Signature)
	}
	return change
}
