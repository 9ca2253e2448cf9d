package compat

// Added lists the request fields that the previous release lacks on a route that it has.
// TestOpenAPIAddedFields fails until a new field has a row, and writes the copy for the Python
// client. Empty it after each release.
var Added = Table{
	"POST /api/change_env": {{Name: "refuseSecrets", Ignorable: true}},
	"POST /api/deploy": {
		{Name: "changeKeys", Ignorable: true},
		{Name: "needsDefaults", Flag: "the defaults of version 0.7.0"},
		{Name: "settings", Flag: "declaring variables, alerts or limits in pyproject.toml"},
	},
	"POST /api/open_connection": {{Name: "deployment", Ignorable: true}},
	"POST /api/preview_history": {{Name: "clear", Flag: "--clear"}},
	"POST /api/set_history":     {{Name: "clear", Flag: "--clear"}},
	"POST /api/register_manifests": {
		{Name: "manifests.*.*.parameters.*.secretPaths", Ignorable: true},
		{Name: "manifests.*.*.parameters.*.formDefault", Ignorable: true},
		{Name: "manifests.*.*.watch.deadlineAt", Flag: "a deadline at a time of day"},
	},
	"POST /api/rerun_step": {{Name: "repeatSteps", Flag: "--repeat-steps"}},
	"POST /api/rollback": {
		{Name: "changeKeys", Ignorable: true},
		{Name: "changeVariables", Ignorable: true},
		{Name: "moveStarted", Flag: "--move-started=false"},
	},
}
