package settings

import "github.com/coflux-mesh/coflux/scheduler/core"

// SettingConflict returns the refusal for a name that a version declares, but that is set otherwise.
func SettingConflict(kind, name, problem, hint string) error {
	return &core.Error{
		Code:    core.CodeSettingConflict,
		Message: kind + " " + name + " is declared in pyproject.toml, but " + problem,
		Hint:    hint,
		Details: map[string]string{"kind": kind, "name": name},
	}
}

// DeclaredSetting returns the refusal for a change by hand to a setting that a deployment declares.
func DeclaredSetting(kind, name, deployment string) error {
	return &core.Error{
		Code:    core.CodeSettingConflict,
		Message: kind + " " + name + " is declared in the pyproject.toml of deployment " + deployment,
		Hint:    "change it there, and deploy again",
		Details: map[string]string{"kind": kind, "name": name, "deployment": deployment},
	}
}
