package api

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) (*apitype.Health, error) {
	return &apitype.Health{Status: "ok"}, nil
}

func (s *Server) readyz(w http.ResponseWriter, r *http.Request) error {
	if s.IsStopping != nil && s.IsStopping() {
		writeJSON(w, http.StatusServiceUnavailable, apitype.Readiness{Reason: new("this node is stopping")})
		return nil
	}
	if ready, reason := s.Nodes.Ready(r.Context()); !ready {
		writeJSON(w, http.StatusServiceUnavailable, apitype.Readiness{Reason: &reason})
		return nil
	}
	health := s.Nodes.FaultTolerance(r.Context())
	writeJSON(w, http.StatusOK, apitype.Readiness{Ready: true, Survives: &health.Survives, Standing: &health.Text})
	return nil
}

// discover describes this node. The version field is the API version, because clients derive
// api_version from it.
func (s *Server) discover(w http.ResponseWriter, r *http.Request) (*apitype.Discovery, error) {
	access, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	return &apitype.Discovery{Version: fullVersion, APIVersion: APIVersion, Node: s.Version,
		Who: access.principal.String(), Role: access.principal.Role, Access: map[string][]string{"workspaces": access.principal.Workspaces}}, nil
}

// caCertificate serves the CA certificate, so that clients that have only its fingerprint can
// verify certificates.
func (s *Server) caCertificate(w http.ResponseWriter, r *http.Request) error {
	var params apitype.CertificateQuery
	if err := fields.DecodeQuery(r.URL.Query(), &params); err != nil {
		return err
	}
	meshes := s.MeshFingerprints()
	i := slices.IndexFunc(meshes, func(f trust.Fingerprint) bool { return f.String() == params.Mesh })
	w.Header().Set("Content-Type", "application/x-pem-file")
	_, _ = w.Write(s.CACertificate(meshes[max(0, i)])) // a disconnected client retries
	return nil
}
