package clitest

import (
	"encoding/json"
	"io"
	"net/http"
)

// fakeAlerts serves the alerts of the default workspace: "oops", which cannot be delivered, and
// "machines", which applies to all workspaces.
func fakeAlerts(mux *http.ServeMux) {
	mux.HandleFunc("GET /topics/workspaces/{workspace}/alerts", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `[{"workspaceId":null,"name":"machines","workflow":null,"on":["node","disk"],"after":null,"to":"mail to ops@example.com","createdAt":1,"sentAt":null,"trouble":null},
			{"workspaceId":"W1","name":"oops","workflow":null,"on":["failed"],"after":7200000,"to":"https://example.com","createdAt":1,"sentAt":null,"trouble":"the server returned 500"}]`)
	})
	replyByName := func(reply map[string]string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var body struct{ WorkspaceID, Name string }
			_ = json.NewDecoder(r.Body).Decode(&body)
			text, found := reply[body.WorkspaceID+" "+body.Name]
			if !found {
				Refuse(w, 404, `{"error":"not_found","message":"there is no alert `+body.Name+`","hint":"'coflux alerts list' shows the existing alerts"}`)
				return
			}
			_, _ = io.WriteString(w, text)
		}
	}
	mux.HandleFunc("POST /api/test_alert", replyByName(map[string]string{"W1 ops": `{"delivered":true,"trouble":null}`, "W1 oops": `{"delivered":false,"trouble":"the server returned 500"}`,
		"W1 slow": `{"delivered":false,"trouble":null}`, " machines": `{"delivered":true,"trouble":null}`}))
	mux.HandleFunc("POST /api/delete_alert", replyByName(map[string]string{"W1 ops": "", " machines": ""}))
}
