package machines

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

func Healthz(s *base.Service, w http.ResponseWriter, _ *http.Request) (*apitype.Health, error) {
	return &apitype.Health{Status: "ok"}, nil
}

func Readyz(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if s.IsStopping != nil && s.IsStopping() {
		base.WriteJSON(w, http.StatusServiceUnavailable, apitype.Readiness{Reason: new("this node is stopping")})
		return nil
	}
	if ready, reason := s.Nodes.Ready(r.Context()); !ready {
		base.WriteJSON(w, http.StatusServiceUnavailable, apitype.Readiness{Reason: &reason})
		return nil
	}
	health := s.Nodes.FaultTolerance(r.Context())
	base.WriteJSON(w, http.StatusOK, apitype.Readiness{Ready: true, Survives: &health.Survives, Standing: &health.Text})
	return nil
}

// Discover describes this node. The version field is the API version, because clients derive
// api_version from it.
func Discover(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Discovery, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	return &apitype.Discovery{Version: base.FullVersion, APIVersion: base.APIVersion, Node: s.Version,
		Who: access.Principal.String(), Role: access.Principal.Role, Access: map[string][]string{"workspaces": access.Principal.Workspaces}}, nil
}

// CaCertificate serves the CA certificate, so that clients that have only its fingerprint can
// verify certificates.
func CaCertificate(s *base.Service, w http.ResponseWriter, r *http.Request) error {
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
