package health

import (
	"fmt"
	"strings"
)

// poolRemedies holds the remedy for each kind of problem. %[1]s is the pool, and %[2]s selects its
// workspace.
var poolRemedies = map[string]string{
	"failing":  "see 'coflux pools launches %[1]s%[2]s', and try a fix with 'coflux pools check FILE'. Restart the launcher if you change its files; otherwise 'coflux pools enable %[1]s%[2]s' retries at once",
	"pending":  "unless the cluster is only busy, correct the pool's template; 'coflux pools disable %[1]s%[2]s' cancels its pending jobs",
	"missing":  "make the driver list jobs where it submits them, and try it with 'coflux pools check FILE'. If the job no longer exists, run 'coflux pools disable %[1]s%[2]s', and enable the pool once the launch has ended",
	"engine":   "check the engine on the launcher's machine; 'coflux pools inspect %[1]s%[2]s' names it",
	"launcher": "run the launcher as a service, or stop using the pool with 'coflux pools disable %[1]s%[2]s'",
	"hours":    "wait, or change max-hours-per-day or time-limit and restart the launcher; 'coflux pools inspect %[1]s%[2]s' shows the hours",
}

func (c checker) pools(r *CheckResult) {
	if c.lacksQuorum(r) {
		return
	}
	for _, p := range c.Diagnostics.PoolProblems {
		text := p.Text
		if lines := strings.Split(p.Output, "\n"); p.Output != "" {
			text += ". Its last lines were: " + strings.Join(lines[max(0, len(lines)-3):], " | ")
		}
		remedy, known := poolRemedies[p.Kind]
		if !known {
			remedy = "see 'coflux pools inspect %[1]s%[2]s'"
		}
		r.addFor(&Subject{Workspace: p.Workspace, Pool: p.Pool, Kind: p.Kind, Reason: p.Text, Since: p.Since},
			fmt.Sprintf(remedy, p.Pool, workspaceFlag(p.Workspace)), "pool %s: %s", p.Pool, text)
	}
}
