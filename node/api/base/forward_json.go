package base

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
)

// PostToLeader has the leader serve another route on behalf of the client of r, and decodes the response.
// It returns cause if that fails.
func (s *Service) PostToLeader(r *http.Request, path string, request, response any, cause error) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	r = r.Clone(r.Context())
	r.URL.Path = path
	r.Body = io.NopCloser(bytes.NewReader(body))
	r.ContentLength = int64(len(body))
	r.Header.Del(ForwardedHeader) // the leader does not need to forward it again
	r.Header.Del("Accept-Encoding")
	reply := &bufferedResponse{header: http.Header{}}
	if err := s.Forward(reply, r, cause); err != nil {
		return err
	}
	if reply.status != http.StatusOK {
		return cause
	}
	return json.Unmarshal(reply.Bytes(), response)
}

type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (b *bufferedResponse) Header() http.Header    { return b.header }
func (b *bufferedResponse) WriteHeader(status int) { b.status = status }
