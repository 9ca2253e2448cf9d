package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// rotateSecret replaces the mesh secret.
func (s *Server) rotateSecret(w http.ResponseWriter, r *http.Request) error {
	token, err := s.ReplaceSecret(r.Context())
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, apitype.Rotated{AdminToken: token})
	return nil
}
