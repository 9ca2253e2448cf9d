package e2e

import (
	"io"
	"net/http"
	"strings"
	"time"
)

// HTTPResponse is an HTTP response.
type HTTPResponse struct {
	Status  int
	Header  http.Header
	Body    string
	Elapsed time.Duration
}

// DoRequest sends one request, without retries. header has pairs of names and values.
func (n *Node) DoRequest(method, path, body string, header ...string) HTTPResponse {
	n.Mesh.T.Helper()
	start := time.Now()
	req, err := http.NewRequestWithContext(n.Mesh.T.Context(), method, n.Client.Base+path, strings.NewReader(body))
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := n.Client.HTTPClient.Do(req)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	defer res.Body.Close()
	respBody, err := io.ReadAll(res.Body)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	return HTTPResponse{res.StatusCode, res.Header, string(respBody), time.Since(start)}
}

// CreatedWebhook is the JSON output of coflux webhooks create.
type CreatedWebhook struct{ Path, Address, Secret, AddressWithSecret string }

// SendForm posts a form, retrying while the mesh has no leader, and returns the response.
func (m *Mesh) SendForm(endpoint, form string, status int, header ...string) (body string) {
	m.T.Helper()
	Await(m.T, WaitTimeout, func() string {
		r, err := http.NewRequestWithContext(m.T.Context(), http.MethodPost, endpoint, strings.NewReader(form))
		if err != nil {
			m.T.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		res, err := m.Transport.RoundTrip(r)
		if err != nil {
			return err.Error()
		}
		defer res.Body.Close()
		respBody, _ := io.ReadAll(res.Body)
		if body = string(respBody); res.StatusCode == http.StatusServiceUnavailable {
			return body
		}
		if res.StatusCode != status {
			m.T.Errorf("got %d %s, want status %d", res.StatusCode, body, status)
		}
		return ""
	})
	return body
}
