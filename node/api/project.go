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

// projectName is what a project may be called in a header or as a sub-domain.
var projectName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$`)

// project is the one that a request means: the one that it names, or that of its token, or the node's own.
func (s *Server) project(r *http.Request) (string, error) {
	name, err := s.namedProject(r)
	by := PrincipalOf(r.Context())
	switch {
	case err != nil:
		return "", err
	case name == "" && by.Project != "":
		return by.Project, nil
	case name == "":
		return cmp.Or(r.Header.Get(ownProject), s.Project), nil
	case by.Project != "" && by.Project != name:
		return "", by.Outside("the project " + name)
	}
	return name, nil
}

// namedProject is the one that a request names by the sub-domain of localhost, the header, or the parameter; "" for none.
func (s *Server) namedProject(r *http.Request) (string, error) {
	host := hostName(r.Host)
	bySubdomain, found := strings.CutSuffix(host, ".localhost")
	if !found || s.hosts[host] {
		bySubdomain = ""
	}
	byHeader := r.Header.Get("X-Project")
	if byHeader == "" {
		byHeader = r.URL.Query().Get("project")
	}
	if bySubdomain != "" && byHeader != "" && bySubdomain != byHeader {
		return "", &apitype.Error{Code: apitype.CodeProjectMismatch, Message: "the host names another project than the header",
			Hint: "name the project in one place only"}
	}
	name := cmp.Or(byHeader, bySubdomain)
	if name != "" && !projectName.MatchString(name) {
		return "", invalid("project", "invalid", fmt.Sprintf("a project cannot be called %.100q", name))
	}
	return name, nil
}

// workspaceNamed gives the id of a workspace of the project that a request means.
func (s *Server) workspaceNamed(ctx context.Context, r *http.Request, name string) (string, error) {
	sees, err := s.scope(r)
	if err != nil {
		return "", err
	}
	if !sees.by.Sees(sees.project, name) { // whether it exists or not
		return "", sees.by.Outside(name)
	}
	for _, stale := range []bool{true, false} {
		reading, err := s.State.Read(ctx, stale)
		if err != nil {
			return "", err
		}
		if w := reading.View.WorkspaceByName(sees.project, name); w != nil {
			return w.ID, nil
		}
	}
	return "", notFound("workspace", name)
}

// checkWorkspace is scope.workspace for a request that changes something: the local replica will do if it has the workspace,
// as workspaces do not move between projects.
func (s *Server) checkWorkspace(ctx context.Context, r *http.Request, id string) error {
	sees, err := s.scope(r)
	if err != nil {
		return err
	}
	for _, stale := range []bool{true, false} {
		reading, err := s.State.Read(ctx, stale)
		if err != nil {
			return err
		}
		_, err = sees.workspace(reading.View, id)
		if err == nil || !stale {
			return err
		}
	}
	return nil
}
