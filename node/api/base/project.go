package base

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// projectName matches a valid project name in a header or subdomain.
var projectName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$`)

// ProjectOf returns the project of a request: the project that it names, falling back to its token's
// project and then to the node's project.
func (s *Service) ProjectOf(r *http.Request) (string, error) {
	name, err := s.NamedProject(r)
	principal := PrincipalFromContext(r.Context())
	switch {
	case err != nil:
		return "", err
	case name == "" && principal.Project != "":
		return principal.Project, nil
	case name == "":
		return cmp.Or(r.Header.Get(defaultProjectHeader), s.Project), nil
	case principal.Project != "" && principal.Project != name:
		return "", principal.OutOfScope("project " + name)
	}
	return name, nil
}

// NamedProject returns the project that a request names in a subdomain of localhost, the header or
// the query parameter, or "" if it names none.
func (s *Service) NamedProject(r *http.Request) (string, error) {
	host := HostName(r.Host)
	fromSubdomain, found := strings.CutSuffix(host, ".localhost")
	if !found || s.hosts[host] {
		fromSubdomain = ""
	}
	fromHeader := r.Header.Get("X-Project")
	if fromHeader == "" {
		fromHeader = r.URL.Query().Get("project")
	}
	if fromSubdomain != "" && fromHeader != "" && fromSubdomain != fromHeader {
		return "", &apitype.Error{Code: apitype.CodeProjectMismatch, Message: "the host and the header name different projects",
			Hint: "specify the project in only one place"}
	}
	name := cmp.Or(fromHeader, fromSubdomain)
	if name != "" && !projectName.MatchString(name) {
		return "", Invalid("project", "invalid", fmt.Sprintf("%.100q is not a valid project name", name))
	}
	return name, nil
}

// WorkspaceIDByName returns the id of the named workspace in the request's project.
func (s *Service) WorkspaceIDByName(ctx context.Context, r *http.Request, name string) (string, error) {
	access, err := s.Scope(r)
	if err != nil {
		return "", err
	}
	if !access.Principal.CanAccess(access.Project, name) { // whether or not it exists
		return "", access.Principal.OutOfScope(name)
	}
	for _, stale := range []bool{true, false} {
		snap, err := s.ReadState(ctx, stale)
		if err != nil {
			return "", err
		}
		if w := snap.View.WorkspaceByName(access.Project, name); w != nil {
			return w.ID, nil
		}
	}
	return "", NotFound("workspace", name)
}

// CheckWorkspace is like scope.workspace, for write requests. The local replica suffices if it has
// the workspace, because workspaces do not move between projects.
func (s *Service) CheckWorkspace(ctx context.Context, r *http.Request, id string) error {
	access, err := s.Scope(r)
	if err != nil {
		return err
	}
	for _, stale := range []bool{true, false} {
		snap, err := s.ReadState(ctx, stale)
		if err != nil {
			return err
		}
		_, err = access.Workspace(snap.View, id)
		if err == nil || !stale {
			return err
		}
	}
	return nil
}
