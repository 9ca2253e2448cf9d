package machines

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/blob"
)

func Backup(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	var q apitype.BackupQuery
	if err := fields.DecodeQuery(r.URL.Query(), &q); err != nil {
		return err
	}
	if q.Without != "" && blob.CheckKey(q.Without) != nil {
		return base.Invalid("without", "invalid", "parameter without must be a blob key")
	}
	if (q.Base == "") != (q.Without == "") || len(q.Base) > fields.MaxName || len(q.BaseName) > fields.MaxName {
		return base.Invalid("base", "invalid", "parameters base and without must be used together: the id of a backup, and the list of its blobs")
	}
	out := &backupWriter{ResponseWriter: w, control: http.NewResponseController(w)}
	err := s.Backup(r.Context(), out, q)
	if err != nil && out.started {
		s.Logger.Warn("backup did not complete", "error", err)
		panic(http.ErrAbortHandler) // signal truncation, which the client would also detect itself
	}
	return err
}

// backupWriter writes a response with an idle timeout but no overall deadline, and records whether
// writing has started.
type backupWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	started bool
}

func (w *backupWriter) Write(p []byte) (int, error) {
	if !w.started {
		w.started = true
		w.Header().Set("Content-Type", "application/zstd")
		w.WriteHeader(http.StatusOK)
	}
	out := base.IdleTimeoutWriter{W: w.ResponseWriter, Control: w.control}
	return out.Write(p)
}
