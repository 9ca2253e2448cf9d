package api

import (
	"net/http"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler"
)

// Reading a pickle runs code on a node, so sending one needs more than sending JSON.
func TestPickledEventsNeedTheWorkerRole(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	open, workspace := m.server(nil)
	s := m.serve(Config{Logger: open.Logger, NeedsToken: true})
	const pickle = `"pythonValue":"{\"data\":1,\"exact\":\"gARLAS4=\"}"`
	for _, tt := range []struct {
		role, value string
		want        int
	}{
		{scheduler.RoleRead, `"value":1`, http.StatusForbidden},
		{scheduler.RoleSubmit, `"value":1`, http.StatusOK},
		{scheduler.RoleSubmit, pickle, http.StatusForbidden},
		{scheduler.RoleOperate, pickle, http.StatusForbidden},
		{scheduler.RoleWorker, pickle, http.StatusOK},
		{scheduler.RoleWorker, pickle + `,"value":1`, http.StatusBadRequest},
	} {
		token, _ := m.token(tt.role, 0, "*")
		resp := doRequest(s, "POST", "/api/send_event", `{"workspaceId":"`+workspace+`","key":"k",`+tt.value+`}`, "Authorization", "Bearer "+token)
		if resp.Code != tt.want {
			t.Errorf("%s sends %s: %d %s, want %d", tt.role, tt.value, resp.Code, resp.Body, tt.want)
		}
	}
}
