package peers

import (
	"io"
	"net/http"
	"strconv"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/hashicorp/go-hclog"
)

// Paths that the leader serves to other nodes.
const (
	pathRequest     = "/v1/request"    // POST a request
	pathReadIndex   = "/v1/read-index" // POST: returns the leader's read index
	pathStream      = "/v1/stream"     // WebSocket: the connection of an agent
	pathSessionDead = "/v1/gone"       // POST: a supervisor reports that no process of a session is alive; any node accepts it
)

// LeaderRoutes returns the routes that a node serves as the leader.
func LeaderRoutes(local *leader.Coordinator, router *Router, log hclog.Logger) Routes {
	return Routes{
		"POST " + pathRequest: func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, wire.MaxMessage))
			if err != nil {
				http.Error(w, err.Error(), bodyStatus(err))
				return
			}
			req, err := scheduler.DecodeRequest(body)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			reply, err := local.Decide(r.Context(), req)
			writeResult(w, reply, err)
		},
		"POST " + pathReadIndex: func(w http.ResponseWriter, r *http.Request) {
			index, err := local.ReadIndex(r.Context())
			writeResult(w, index, err)
		},
		"GET " + pathStream: func(w http.ResponseWriter, r *http.Request) {
			if local.Leader() == nil {
				http.Error(w, leader.ErrNotLeading.Error(), http.StatusMisdirectedRequest)
				return
			}
			conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{CompressionMode: websocket.CompressionDisabled})
			if err != nil {
				return // Accept has written the response
			}
			if err := local.ServeConn(r.Context(), wire.NewSocketConn(conn)); err != nil {
				log.Debug("agent stream ended", "error", err)
			}
		},
		// Forward to the leader a supervisor's report that no process of the session is alive
		// (node/RULES.md 6).
		"POST " + pathSessionDead: func(w http.ResponseWriter, r *http.Request) {
			lose := &sessions.LoseSession{Session: r.FormValue("session"), Reason: "node " + r.FormValue("name") + " died"}
			if _, err := router.Decide(r.Context(), lose); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		},
	}
}

// SessionDeadResponsePrefix is the expected start of the response to SessionDeadRequest.
const SessionDeadResponsePrefix = "HTTP/1.1 200"

// SessionDeadRequest returns the raw HTTP request that a supervisor sends to a node to report that
// a session is dead.
func SessionDeadRequest(node, session, name string) []byte {
	body := "session=" + session + "&name=" + name
	return []byte("POST " + pathSessionDead + " HTTP/1.1\r\nHost: " + node + "\r\nConnection: close\r\n" +
		"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n" + body)
}
