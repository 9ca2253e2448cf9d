package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// trialCode returns the code of a new version, with its variables if it declares other ones than the
// current version.
func trialCode(v *state.View, q *deployments.Deploy) apitype.DeploymentCode {
	code := apitype.DeploymentCode{
		Deployment:  q.Name,
		Bundle:      q.BlobKey,
		Imports:     q.Imports,
		Environment: q.Environment,
	}
	if !maps.Equal(q.Settings.OrEmpty().Env, v.Deployment(q.Workspace, q.Name).Settings().Env) {
		code.Variables = q.Variables(v)
	}
	return code
}

// alertWarnings names the declared alerts that cannot send, because their secret is not set.
func alertWarnings(v *state.View, q *deployments.Deploy) (warnings []string) {
	alerts := q.Settings.OrEmpty().Alerts
	for _, name := range slices.Sorted(maps.Keys(alerts)) {
		if secret := alerts[name].ToSecret; secret != "" && v.InheritedSecret(q.Workspace, secret) == nil {
			const format = "alert %s cannot send notifications until you set its secret: run 'coflux secrets set %s'"
			warnings = append(warnings, fmt.Sprintf(format, name, secret))
		}
	}
	return warnings
}

// checkSameVariables refuses a rollback that would change what new runs find in their environment.
func checkSameVariables(v *state.View, q *deployments.Deploy) error {
	before, _ := v.Env(q.Workspace, v.EnvRevision(q.Workspace)) // the current revision is retained
	after := q.Variables(v)
	changes := map[string]string{}
	for _, vars := range []map[string]string{before, after} {
		for name := range vars {
			if old := describeVariable(before, name); old != describeVariable(after, name) {
				changes[name] = fmt.Sprintf("from %s to %s", old, describeVariable(after, name))
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return &apitype.Error{
		Code:    apitype.CodeVariablesChanged,
		Message: "the rollback would change the variables " + strings.Join(slices.Sorted(maps.Keys(changes)), ", "),
		Hint:    "confirm that with changeVariables, or with --change-variables",
		Details: changes,
	}
}

func describeVariable(vars map[string]string, name string) string {
	if value, isSet := vars[name]; isSet {
		return strconv.Quote(value)
	}
	return "unset"
}
