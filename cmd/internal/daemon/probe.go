package daemon

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

const probeHelp = `%s [FLAGS]

Exits with status 0 if the node on this machine is ready, and otherwise prints why it is not and
exits with status 1. It is meant for the health check of a container, and needs no token. It takes
the same flags, environment variables and configuration file as the node, and uses --bind and
--http-port.
`

const probeTimeout = 5 * time.Second

func probeMain(program string, args []string, env func(string) (string, bool), stdout, stderr io.Writer) int {
	s := newSettings()
	if err := s.parse(args, env); err != nil {
		fmt.Fprintln(stderr, err)
		return exitUsage
	}
	if s.help {
		fmt.Fprintf(stdout, probeHelp, program)
		return 0
	}
	host := s.cfg.BindAddress()
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	if err := probe(net.JoinHostPort(host, strconv.Itoa(s.cfg.HTTPPort))); err != nil {
		fmt.Fprintln(stderr, "The node is not ready:", err)
		return exitFailed
	}
	fmt.Fprintln(stdout, "The node is ready.")
	return 0
}

// probe requests /readyz with or without TLS, whichever the node uses. It sends nothing secret, so it
// does not verify the certificate.
func probe(address string) error {
	client := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	res, err := client.Get("https://" + address + "/readyz")
	if errors.Is(err, http.ErrSchemeMismatch) {
		res, err = client.Get("http://" + address + "/readyz")
	}
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusOK {
		return nil
	}
	body := struct{ Reason string }{res.Status}
	_ = json.NewDecoder(res.Body).Decode(&body) // the status is the fallback
	return errors.New(body.Reason)
}
