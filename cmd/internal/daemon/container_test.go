package daemon

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func TestServiceLinks(t *testing.T) {
	t.Parallel()
	var want []string
	environment := []string{"COFLUX_NODE_PEER_PORT=1", "COFLUX_NODE_GOSSIP_PORT=2", "COFLUX_NODE_REPO=shop", "COFLUX_NODE_TYPO=1"}
	for _, service := range []string{"COFLUX_NODE", "COFLUX_NODE_HTTP"} {
		for _, link := range []string{"SERVICE_HOST=10.0.0.1", "SERVICE_PORT=7777", "SERVICE_PORT_HTTPS=7777", "PORT=tcp://10.0.0.1:7777", "PORT_7777_TCP_ADDR=10.0.0.1"} {
			name, _, _ := strings.Cut(link, "=")
			environment, want = append(environment, service+"_"+link), append(want, service+"_"+name)
		}
	}
	// The pod's own variable has replaced the link COFLUX_NODE_PEER_PORT.
	environment, want = append(environment, "COFLUX_NODE_PEER_SERVICE_HOST=10.0.0.2"), append(want, "COFLUX_NODE_PEER_SERVICE_HOST")
	if got := serviceLinks(environment); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestProbe(t *testing.T) {
	t.Parallel()
	for _, newServer := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		for status, want := range map[int]string{200: "The node is ready.\n", 503: "The node is not ready: no leader is known\n"} {
			server := newServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				w.Write([]byte(`{"reason":"no leader is known"}`))
			}))
			var out strings.Builder
			port := server.URL[strings.LastIndex(server.URL, ":")+1:]
			exit := probeMain("probe", nil, environment(map[string]string{"COFLUX_NODE_HTTP_PORT": port, "COFLUX_NODE_BIND": "127.0.0.1"}), &out, &out)
			if server.Close(); out.String() != want || (exit == 0) != (status == 200) {
				t.Errorf("%s with status %d: %q, exit status %d", server.URL, status, out.String(), exit)
			}
		}
	}
}

func TestInitEnv(t *testing.T) {
	t.Parallel()
	run := func(secret string) (string, int) {
		var out strings.Builder
		status := initMain("init", []string{"--env"}, environment(map[string]string{"COFLUX_MESH_SECRET": secret}), &out, &out)
		return out.String(), status
	}
	first, _ := run("")
	lines := strings.Split(first, "\n")
	secret, ok := strings.CutPrefix(lines[0], "COFLUX_MESH_SECRET=")
	if !ok || len(lines) != 3 || !strings.HasPrefix(lines[1], "COFLUX_TOKEN=cflx_") {
		t.Fatal(first)
	}
	if other, _ := run(""); other == first {
		t.Error("the secret is not random")
	}
	if again, _ := run(secret); again != first {
		t.Errorf("the same secret gives %q", again)
	}
	if out, status := run("password"); status != exitUsage {
		t.Errorf("an invalid secret gives %q", out)
	}
}
