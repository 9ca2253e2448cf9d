package clitest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
)

// fakeRemoval returns a handler that removes the node "beta" on the fourth request, and treats all
// other nodes as unknown.
func fakeRemoval() http.HandlerFunc {
	var requests atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Node, Action string }
		_ = json.NewDecoder(r.Body).Decode(&body)
		waitReason := "another node must replace it as a voter first (about %d s)"
		switch n := requests.Add(1); {
		case body.Action == "cancel":
			requests.Add(-1)
			_, _ = io.WriteString(w, `{"id":"id2","name":"beta","stays":true}`)
		case body.Node != "beta" && body.Node != "id2":
			requests.Add(-1)
			Refuse(w, 409, `{"error":"ambiguous_node","message":"2 nodes are named \"twin\": id3, id4","hint":"specify the node by its id"}`)
		case n > 3:
			_, _ = io.WriteString(w, `{"id":"id2","name":"beta","removed":true,"survives":1,"standing":"survives the loss of any one node"}`)
		case n == 3:
			waitReason = "alpha is replicating values"
			fallthrough
		default:
			if n < 3 {
				waitReason = fmt.Sprintf(waitReason, 9-n)
			}
			_, _ = fmt.Fprintf(w, `{"id":"id2","name":"beta","removed":false,"waitsFor":"%s"}`, waitReason)
		}
	}
}
