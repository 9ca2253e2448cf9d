package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestSubmitAndAwait(t *testing.T) {
	t.Parallel()
	const first = `{"runId":"R1"}` + "\n"
	const result = `"result":{"type":"cancelled"}}`
	for name, tc := range map[string]struct {
		responses []string // to the attempts of the submission
		isOld     bool
		isSilent  bool
		requests  int
	}{
		"short run":             {responses: []string{first + "{" + result}, requests: 1},
		"long run":              {responses: []string{first}, requests: 2},
		"lost after the id":     {responses: []string{first + `{"res`}, requests: 2},
		"lost within the id":    {responses: []string{`{"run`, first + "{" + result}, requests: 2},
		"silent after the id":   {responses: []string{first}, isSilent: true, requests: 2},
		"node of version 0.6.0": {responses: []string{first}, isOld: true, requests: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			rt := &fakeTransport{f: func(n int, r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodGet {
					return newResponse(200, `{"done":true,`+result)
				}
				if tc.isOld || r.Header.Get(apitype.AwaitHeader) == "" {
					return newResponse(200, tc.responses[n-1])
				}
				res, _ := newResponse(200, tc.responses[n-1], "Content-Type", apitype.LinesContentType)
				if tc.isSilent {
					rest, w := io.Pipe()
					go func() {
						<-r.Context().Done()
						_ = w.CloseWithError(r.Context().Err())
					}()
					res.Body = io.NopCloser(io.MultiReader(strings.NewReader(first), rest))
				}
				return res, nil
			}}
			c := rt.client()
			ctx := WithAwait(t.Context())
			submitted, err := c.Submit(ctx, SubmitRequest{WorkspaceID: "W", Module: "m", Target: "t"})
			if err != nil || submitted.RunID != "R1" {
				t.Fatalf("%s: %+v, %v", name, submitted, err)
			}
			status, err := c.AwaitRun(ctx, "W", "R1", time.Second)
			if err != nil || !status.Done || status.Result.Type != "cancelled" || rt.n != tc.requests {
				t.Errorf("%s: %+v, %v after %d requests", name, status, err, rt.n)
			}
			if len(tc.responses) > 1 && rt.reqs[0] != rt.reqs[1] {
				t.Errorf("%s: the retry is another submission: %q", name, rt.reqs)
			}
		})
	}
}
