package api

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

// project returns the project of a request: the project that it names, falling back to its token's
// project and then to the node's project.
func (s *Server) project(r *http.Request) (string, error) {
	name, err := s.namedProject(r)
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

// namedProject returns the project that a request names in a subdomain of localhost, the header or
// the query parameter, or "" if it names none.
func (s *Server) namedProject(r *http.Request) (string, error) {
	host := hostName(r.Host)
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
		return "", invalid("project", "invalid", fmt.Sprintf("%.100q is not a valid project name", name))
	}
	return name, nil
}

// workspaceIDByName returns the id of the named workspace in the request's project.
func (s *Server) workspaceIDByName(ctx context.Context, r *http.Request, name string) (string, error) {
	access, err := s.scope(r)
	if err != nil {
		return "", err
	}
	if !access.principal.CanAccess(access.project, name) { // whether or not it exists
		return "", access.principal.OutOfScope(name)
	}
	for _, stale := range []bool{true, false} {
		snap, err := s.readState(ctx, stale)
		if err != nil {
			return "", err
		}
		if w := snap.View.WorkspaceByName(access.project, name); w != nil {
			return w.ID, nil
		}
	}
	return "", notFound("workspace", name)
}

// checkWorkspace is like scope.workspace, for write requests. The local replica suffices if it has
// the workspace, because workspaces do not move between projects.
func (s *Server) checkWorkspace(ctx context.Context, r *http.Request, id string) error {
	access, err := s.scope(r)
	if err != nil {
		return err
	}
	for _, stale := range []bool{true, false} {
		snap, err := s.readState(ctx, stale)
		if err != nil {
			return err
		}
		_, err = access.workspace(snap.View, id)
		if err == nil || !stale {
			return err
		}
	}
	return nil
}
