package daemon

import (
	"slices"
	"strings"
)

// serviceLinks returns the names of the variables that Kubernetes has set to describe its Services.
// For a Service named coflux-node, they look like settings.
func serviceLinks(environment []string) (links []string) {
	var services []string
	for _, variable := range environment {
		name, _, _ := strings.Cut(variable, "=")
		if service, found := strings.CutSuffix(name, "_SERVICE_HOST"); found {
			services = append(services, service)
		}
	}
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		if slices.ContainsFunc(services, func(service string) bool {
			rest, found := strings.CutPrefix(name, service+"_")
			return found && (strings.HasPrefix(rest, "SERVICE_") || strings.HasPrefix(rest, "PORT_") || rest == "PORT" && strings.Contains(value, "://"))
		}) {
			links = append(links, name)
		}
	}
	return links
}
