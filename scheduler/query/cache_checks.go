package query

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CacheEntry is an execution whose outcome a call may share. Its run may be archived.
type CacheEntry struct {
	Result                 *state.Result // links to it
	CreatedAt, CompletedAt int64
	Workspace, Code        string
	Inputs                 *state.CacheInputs // nil if it is unfinished, or has recorded none
}

func LiveEntry(x *state.Execution) CacheEntry {
	return CacheEntry{
		Result:    &state.Result{Type: state.ResultCached, Link: x.ID().String()},
		CreatedAt: x.CreatedAt, CompletedAt: x.CompletedAt, Workspace: x.Workspace, Code: x.Code, Inputs: x.Inputs,
	}
}

// FindEntry returns the entry of e's cache key that an execution has produced, or nil if it is gone.
func FindEntry(v *state.View, e *state.Execution, execution string) *CacheEntry {
	id, _ := state.ParseExecutionID(execution)
	if x := v.Execution(id); x != nil && v.Run(x.Run) != nil {
		if v.Run(x.Run).ValuesExpiredAt != 0 {
			return nil
		}
		entry := LiveEntry(x)
		return &entry
	}
	for w := range v.Lineage(e.Workspace) {
		for k := range v.CachedValues(w.ID, e.CacheKey) {
			if k.Execution == execution {
				entry := ArchivedEntry(k)
				return &entry
			}
		}
	}
	return nil
}

// IgnoresCode reports whether a step has Cache(code=False). A code hash follows a + in the version.
func IgnoresCode(s *state.Step) bool {
	version := s.Cache.Version
	return s.Sent == nil && !strings.Contains(version, "+") && !strings.HasPrefix(version, "migrated-")
}

// PendingChecks returns the checks that a process must make before e may use a result with these inputs,
// and false if the state shows that it may not.
func PendingChecks(v *state.View, e *state.Execution, inputs *state.CacheInputs) ([]state.CacheCheck, bool) {
	if inputs == nil {
		return nil, true
	}
	step := v.Step(e.ID().StepID())
	if step.Cache == nil || inputs.Digest != VariablesDigest(v, e, inputs.Variables) {
		return nil, false
	}
	isSameCode := inputs.Code == state.DeployedCode(e.Code)
	if inputs.Partial && !isSameCode && !IgnoresCode(step) {
		return nil, false
	}
	var pending []state.CacheCheck
	for _, check := range inputs.Checks {
		switch check.Kind {
		case state.CheckProject:
			if IgnoresCode(step) || (isSameCode && inputs.Code != "") {
				continue
			}
		case state.CheckEnvironment:
			if s := v.Session(inputs.Session); s != nil && s.State != state.SessionLost {
				continue
			}
		}
		pending = append(pending, check)
	}
	return pending, true
}

// UncheckedEntry is a cached result that an execution may use if the checks pass.
type UncheckedEntry struct {
	Execution string
	Checks    []state.CacheCheck
}

// UncheckedEntries returns the entries that the process of e checks before it runs the function.
func UncheckedEntries(v *state.View, e *state.Execution) (entries []UncheckedEntry) {
	if e.CacheKey == "" {
		return nil
	}
	for _, execution := range e.Unchecked {
		if entry := FindEntry(v, e, execution); entry != nil {
			if checks, ok := PendingChecks(v, e, entry.Inputs); ok {
				entries = append(entries, UncheckedEntry{Execution: execution, Checks: checks})
			}
		}
	}
	return entries
}

// RecordsInputs reports whether a cached result may depend on what e reads.
func RecordsInputs(e *state.Execution) bool { return e.CacheKey != "" || e.HasCachedCaller }

// VariablesDigest hashes the values that e gets for the named variables and secrets. A secret counts
// by its ciphertext, which reveals nothing without the mesh's key.
func VariablesDigest(v *state.View, e *state.Execution, names []string) string {
	h := sha256.New()
	var env map[string]string
	if len(names) > 0 {
		env, _ = v.Env(e.Workspace, e.EnvRevision)
	}
	for _, name := range names {
		writeString(h, name)
		matches := []string{name}
		prefix, isPrefix := strings.CutSuffix(name, "*")
		if isPrefix {
			matches = slices.Sorted(maps.Keys(env))
		} else if secret := v.InheritedSecret(e.Workspace, name); secret != nil {
			writeString(h, string(secret.Sealed))
		}
		for _, match := range matches {
			if value, ok := env[match]; ok && strings.HasPrefix(match, prefix) {
				writeString(h, match+"="+value)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}

// PackageVersions returns the project's packages in state.DeployedVersion.Environment, as sorted NAME-VERSION
// strings. They are the same for all platforms, and for all versions of the installer.
func PackageVersions(environment []byte) (packages []string) {
	type target struct{ Tool int }
	var spec struct {
		Names   []string
		Targets []target
	}
	_ = json.Unmarshal(environment, &spec) // code without packages has no spec
	for i, wheel := range spec.Names {
		name, rest, _ := strings.Cut(strings.ToLower(wheel), "-")
		version, _, _ := strings.Cut(rest, "-")
		if name != "coflux" && name != "coflux_path_order" && !slices.Contains(spec.Targets, target{Tool: i}) {
			packages = append(packages, name+"-"+version)
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}

func IsRejectedHit(e *state.Execution) bool {
	return e != nil && e.Result != nil && e.Result.Type == state.ResultSuspended && e.Session == ""
}

func ArchivedEntry(k *state.CachedValue) CacheEntry {
	return CacheEntry{
		Result:    &state.Result{Type: state.ResultCached, Link: k.Execution, Value: &k.Value},
		CreatedAt: k.CreatedAt, CompletedAt: k.CompletedAt, Workspace: k.Workspace, Code: k.Code, Inputs: k.Inputs,
	}
}
