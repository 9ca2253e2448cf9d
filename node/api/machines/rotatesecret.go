package machines

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// RotateSecret replaces the mesh secret.
func RotateSecret(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	token, err := s.ReplaceSecret(r.Context())
	if err != nil {
		return err
	}
	base.WriteJSON(w, http.StatusOK, apitype.Rotated{AdminToken: token})
	return nil
}
