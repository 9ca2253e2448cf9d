//go:build e2e

package browser

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// serveEvilSite serves web pages under its own host name, evil.test, which the browser resolves to
// 127.0.0.2. It forwards everything except page requests to the same port on 127.0.0.1, so the
// browser sees what it would see after DNS rebinding.
func serveEvilSite(t *testing.T, port int) net.Addr {
	t.Helper()
	ln, err := net.Listen("tcp", net.JoinHostPort("127.0.0.2", strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go forwardConn(c, port)
		}
	}()
	return ln.Addr()
}

func forwardConn(c net.Conn, port int) {
	defer c.Close()
	r := bufio.NewReader(c)
	if start, err := r.Peek(6); err != nil || string(start) == "GET / " {
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/html\r\nContent-Length: 4\r\n\r\nevil")
		return
	}
	node, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		return
	}
	defer node.Close()
	go func() { _, _ = io.Copy(node, r); _ = node.Close() }()
	_, _ = io.Copy(c, node)
}

// attack makes the page send requests that a node would accept from a peer or a client, and returns
// what the page could read.
func (b *tab) attack(base, mode, session string) string {
	b.t.Helper()
	b.eval(fmt.Sprintf(`(async () => {
		window.read = undefined;
		const read = [];
		const send = async (path, method, type, body) => {
			try {
				const r = await fetch(%q + path, {method, mode: %q, body, headers: type ? {"Content-Type": type} : {}, signal: AbortSignal.timeout(5000)});
				if (r.ok) read.push(method + " " + path + ": " + await r.text());
			} catch {}
		};
		for (let i = 0; i < 3; i++) {
			// HEAD once left a connection to the peer port open, and the next request was accepted on it.
			await send("//v1/load", "HEAD");
			await send("/v1/gone", "POST", "application/x-www-form-urlencoded", "session=%s&name=evil");
			await send("//v1/load", "HEAD");
			await send("/api/submit_workflow", "POST", "text/plain", JSON.stringify({module: "flows", target: "hello", arguments: [["json", "1"]]}));
			await send("//v1/load", "HEAD");
			await send("/v1/load", "GET");
		}
		window.read = read.join("\n");
	})()`, base, mode, session))
	var leaked string
	e2e.Await(b.t, e2e.WaitTimeout, func() string {
		if leaked = b.eval(`window.read ?? "sending"`); leaked == "sending" {
			return "the page is still sending"
		}
		return ""
	})
	return leaked
}

// TestCrossOriginRequestsAreRefused opens cross-origin pages that attack the three ports of a node,
// directly and by DNS rebinding.
func TestCrossOriginRequestsAreRefused(t *testing.T) {
	t.Parallel()
	chromium(t)
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows")
	m.Ready()
	session := func() (id string) {
		for id = range e2e.Document[map[string]any](n, "sessions", "list") {
		}
		return id
	}
	originalSession := session()
	page := openTab(t, "http://"+strings.Replace(serveEvilSite(t, 0).String(), "127.0.0.2", "evil.test", 1)+"/", "--host-resolver-rules=MAP evil.test 127.0.0.2")
	page.awaitText("evil")
	checkUnaffected := func(description string) {
		t.Helper()
		if after := session(); after != originalSession || originalSession == "" {
			t.Errorf("%s: the session changed from %q to %q", description, originalSession, after)
		}
		if o := n.CLI("runs", "list"); strings.Contains(o.Stdout, "hello") {
			t.Errorf("%s: the page started a run\n%s", description, o)
		}
	}
	for port, number := range map[string]int{"HTTP": n.HTTP, "peer": n.Peer, "gossip": n.Gossip} {
		page.attack(fmt.Sprintf("http://127.0.0.1:%d", number), "no-cors", originalSession)
		checkUnaffected("cross-origin requests to the " + port + " port")
	}
	for port, number := range map[string]int{"HTTP": n.HTTP, "peer": n.Peer, "gossip": n.Gossip} {
		serveEvilSite(t, number)
		page.eval(fmt.Sprintf(`location.href = "http://evil.test:%d/"`, number))
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if location := page.eval("location.port + document.body?.innerText"); location != strconv.Itoa(number)+"evil" {
				return "the page has not navigated yet: " + location
			}
			return ""
		})
		if read := page.attack(fmt.Sprintf("http://evil.test:%d", number), "same-origin", originalSession); read != "" {
			t.Errorf("the page read from the %s port:\n%s", port, read)
		}
		checkUnaffected("DNS rebinding on the " + port + " port")
	}
}
