package clitest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// fakeDeploys is the part of a fake node that stores deployments.
type fakeDeploys struct {
	mu          sync.Mutex
	blobs       map[string]bool
	deployments map[string]client.Deployment
	listCalls   int
}

func (f *fakeDeploys) routes(mux *http.ServeMux) {
	f.blobs, f.deployments = map[string]bool{}, map[string]client.Deployment{"contested": {Version: 7}}
	mux.HandleFunc("POST /api/hold_blobs", f.holdBlobs)
	mux.HandleFunc("PUT /blobs/{key}", f.put)
	mux.HandleFunc("POST /api/deploy", f.deploy)
	mux.HandleFunc("GET /topics/workspaces/W3/deployments", f.list)
}

func (f *fakeDeploys) holdBlobs(w http.ResponseWriter, r *http.Request) {
	var body struct{ Keys []string }
	_ = json.NewDecoder(r.Body).Decode(&body)
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.ContainsFunc(body.Keys, func(key string) bool { return !f.blobs[key] }) {
		Refuse(w, 404, `{"error":"not_found","message":""}`)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (f *fakeDeploys) put(w http.ResponseWriter, r *http.Request) {
	sum := sha256.New()
	_, err := io.Copy(sum, r.Body)
	key := r.PathValue("key")
	if err != nil || hex.EncodeToString(sum.Sum(nil)) != key {
		Refuse(w, 400, `{"error":"bad_request","message":"the content does not match the key"}`)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.blobs[key] = true
	w.WriteHeader(http.StatusNoContent)
}

func (f *fakeDeploys) deploy(w http.ResponseWriter, r *http.Request) {
	var d client.Deploy
	_ = json.NewDecoder(r.Body).Decode(&d)
	f.mu.Lock()
	defer f.mu.Unlock()
	switch current := f.deployments[d.Name]; {
	case !f.blobs[d.Bundle]:
		Refuse(w, 404, `{"error":"not_found","message":"no such bundle"}`)
	case d.Name == "contested" || d.Expects != current.Version:
		Refuse(w, 409, `{"error":"deployed_meanwhile","message":"ann deployed version 8 of contested a minute ago","details":{"version":8,"by":"ann"}}`)
	case slices.Contains(d.Modules, "broken"):
		Refuse(w, 400, `{"error":"import_failed","message":"broken cannot be imported: ZeroDivisionError: division by zero","details":{"traceback":"Traceback (most recent call last):\n  File \"broken.py\", line 2, in <module>\n"}}`)
	case slices.Contains(d.Modules, "unserved"):
		Refuse(w, 400, `{"error":"import_failed","message":"no node is running code for workspace staging now","hint":"start a node with --workspace staging"}`)
	case slices.Contains(d.Modules, "missing_dep"):
		Refuse(w, 400, `{"error":"import_failed","message":"missing_dep cannot be imported: ModuleNotFoundError: No module named 'helper'"}`)
	case slices.Contains(d.Modules, "taken") && !d.Replace:
		Refuse(w, 409, `{"error":"module_served","message":"the module taken is served by the deployment stock","details":{"module":"taken"}}`)
	default:
		if d.Name == "raced" { // another user deployed the same code first
			defer Refuse(w, 409, `{"error":"deployed_meanwhile","message":"ann deployed version 1 of raced just now"}`)
			w = httptest.NewRecorder()
		}
		f.listCalls = 0
		f.deployments[d.Name] = client.Deployment{Version: current.Version + 1, Modules: d.Modules, Versions: []client.DeploymentVersion{{Version: current.Version + 1, Bundle: d.Bundle, Modules: d.Modules, Environment: d.Environment}}}
		_ = json.NewEncoder(w).Encode(client.Deployed{Name: d.Name, Version: current.Version + 1})
	}
}

// list reports one node that is briefly delayed, and one that cannot load the deployment.
func (f *fakeDeploys) list(w http.ResponseWriter, _ *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.listCalls++
	betaStatus := "it is importing the modules"
	if f.listCalls > 1 {
		betaStatus = ""
	}
	for name, d := range f.deployments {
		d.Nodes = map[string]string{"alpha": "", "beta": betaStatus, "gamma": "cannot import shop: no module named numpy"}
		d.Unmet = []string{"no node that serves the task shop.flows/train has cpus=4, which it needs: alpha has none; there is cpu"}
		if name == "slow" {
			d.Nodes["beta"] = "it is importing the modules" // never finishes
		}
		f.deployments[name] = d
	}
	_ = json.NewEncoder(w).Encode(f.deployments)
}
