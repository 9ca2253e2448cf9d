package modules

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// DeclaredTargets returns the targets in the form that a session declares. Each target appears
// once, even if several modules import it. Each of their modules also gets definition.ExecutorTask.
func DeclaredTargets(d protocol.Discovery) (targets []state.DeclaredTarget) {
	for _, m := range d.Modules {
		for _, t := range m.Targets {
			if !t.IsStub {
				targets = append(targets, declaredTarget(t, m.Files),
					declaredTarget(protocol.Target{Module: t.Module, Name: definition.ExecutorTask, Type: "task", ProjectSecrets: t.ProjectSecrets}, m.Files))
			}
		}
	}
	order := func(a, b state.DeclaredTarget) int {
		return cmp.Or(strings.Compare(a.Module, b.Module), strings.Compare(a.Name, b.Name), strings.Compare(string(a.Type), string(b.Type)))
	}
	slices.SortStableFunc(targets, order)
	return slices.CompactFunc(targets, func(a, b state.DeclaredTarget) bool { return order(a, b) == 0 })
}

func declaredTarget(t protocol.Target, files string) state.DeclaredTarget {
	trigger := ""
	if source, _ := definition.ParseSource(t.Trigger); source != nil { // CheckTarget reports errors
		trigger = source.Digest()
	}
	declared := agent.Declaration(t)
	hash := ""
	if t.Type == string(state.TypeWorkflow) {
		hash = t.SourceHash
	}
	return state.DeclaredTarget{Module: t.Module, Name: t.Name, Type: state.TargetType(t.Type),
		Secrets: declared.Secrets, ProjectSecrets: strings.Join(t.ProjectSecrets, " "), Limits: declared.Limits, Resources: declared.Resources, SharedCalls: t.SharedCalls,
		Requires:  t.Requires,
		Files:     files,
		Trigger:   trigger,
		Once:      t.Once,
		Signature: cmp.Or(state.Signature(t.Signature), state.OpaqueSignature),
		AcksLate:  t.AcksLate,
		CodeHash:  hash}
}

// packagesDigest returns a hash of the names and versions of the packages in an environment.Spec, or ""
// if it has none. It is the same for all platforms.
func packagesDigest(spec []byte) string {
	packages := query.PackageVersions(spec)
	if len(packages) == 0 {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join(packages, " ")))
	return hex.EncodeToString(sum[:4])
}
