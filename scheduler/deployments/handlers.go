package deployments

import (
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CheckFailureHandlers refuses an on_failure that names a missing workflow of one of the modules.
// Any other module may be deployed later.
func CheckFailureHandlers(modules []core.ModuleManifest) error {
	exists := map[string]bool{} // by module, and by module/name
	for _, m := range modules {
		exists[m.Module] = true
		for _, w := range m.Workflows {
			exists[m.Module+"/"+w.Name] = true
		}
	}
	for _, m := range modules {
		for _, w := range m.Workflows {
			if w.Watch == nil {
				continue
			}
			handler := w.Watch.OnFailure
			if module, _, _ := strings.Cut(handler, "/"); exists[module] && !exists[handler] {
				err := core.Refuse(core.CodeBadRequest,
					"on_failure of %s/%s names %s, which is not a workflow", m.Module, w.Name, handler)
				err.Hint = "give the name of a function with @workflow, or MODULE/NAME if it is in another module"
				return err
			}
		}
	}
	return nil
}
