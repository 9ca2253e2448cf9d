package main

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// selfSigned returns a self-signed certificate for a host name, and the path of a PEM file that
// contains it, for use as a trusted CA.
func selfSigned(t *testing.T, host string) (tls.Certificate, string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: host}, DNSNames: []string{host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, file
}

// serveIMAP serves one connection to a mailbox with one message, and returns the client's commands.
func serveIMAP(listener net.Listener) (commands string) {
	const mail = "Content-Type: multipart/mixed; boundary=b\r\n\r\n" +
		"--b\r\nContent-Disposition: attachment; filename=invoice.pdf\r\n\r\ncontent\r\n--b--\r\n"
	conn, err := listener.Accept()
	if err != nil {
		return ""
	}
	defer conn.Close()
	fmt.Fprint(conn, "* OK ready\r\n")
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		commands += lines.Text() + "\n"
		tag, command, _ := strings.Cut(lines.Text(), " ")
		switch {
		case command == "CAPABILITY":
			fmt.Fprint(conn, "* CAPABILITY IMAP4rev1\r\n")
		case strings.HasPrefix(command, "EXAMINE"):
			fmt.Fprint(conn, "* 1 EXISTS\r\n* OK [UIDVALIDITY 1] valid\r\n")
		case strings.HasPrefix(command, "UID SEARCH"):
			fmt.Fprint(conn, "* SEARCH 1\r\n")
		case strings.HasPrefix(command, "UID FETCH"):
			fmt.Fprintf(conn, "* 1 FETCH (UID 1 RFC822.SIZE 1 INTERNALDATE %q BODY[] {%d}\r\n%s)\r\n",
				"05-Jan-2027 09:30:00 +0000", len(mail), mail)
		}
		fmt.Fprintf(conn, "%s OK done\r\n", tag)
	}
	return commands
}

// pollMailbox runs the example in argv[1] unchanged, with its connections redirected to the
// loopback port in argv[2].
const pollMailbox = `
import socket, sys
connect = socket.create_connection
socket.create_connection = lambda address, *args, **kwargs: connect(("127.0.0.1", int(sys.argv[2])))
exec(sys.argv[1])
print(book(inbox({})[0]))
`

func TestIMAPExampleVerifiesServer(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	all := snippets(t)
	i := slices.IndexFunc(all, func(s snippet) bool { return strings.Contains(s.code, `new_mail("mail.example.com"`) })
	if i < 0 {
		t.Fatal("the documentation has no IMAP example")
	}
	const password = "hunter2"
	validCert, validCA := selfSigned(t, "mail.example.com")
	otherCert, otherCA := selfSigned(t, "other.example.com")
	for name, c := range map[string]struct {
		serverCert   tls.Certificate
		caFile, want string
		wantLogin    bool
	}{
		"trusted":    {validCert, validCA, "['invoice.pdf has 7 bytes']", true},
		"untrusted":  {validCert, otherCA, "is not trusted", false},
		"wrong name": {otherCert, otherCA, "Hostname mismatch", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{c.serverCert}})
			if err != nil {
				t.Fatal(err)
			}
			received := make(chan string, 1)
			go func() { received <- serveIMAP(listener) }()
			_, port, _ := net.SplitHostPort(listener.Addr().String())
			python := exec.CommandContext(t.Context(), "python3", "-c", pollMailbox, all[i].code, port)
			python.Env = append(os.Environ(), "PYTHONPATH=../../pyexec/sdk", "PYTHONDONTWRITEBYTECODE=1",
				"SSL_CERT_FILE="+c.caFile, "MAIL_PASSWORD="+password)
			out, err := python.CombinedOutput()
			listener.Close()
			if (err == nil) != c.wantLogin || !strings.Contains(string(out), c.want) {
				t.Errorf("%s: got %v, want output with %q:\n%s", all[i].location, err, c.want, out)
			}
			if commands := <-received; strings.Contains(commands, password) != c.wantLogin {
				t.Errorf("%s: password sent: %t, want %t:\n%s", all[i].location, !c.wantLogin, c.wantLogin, commands)
			}
		})
	}
}

// tlsCall matches the calls of Python's mail and FTP clients that start TLS. Unlike http.client,
// they verify neither the certificate nor the host name unless they are given a context.
var tlsCall = regexp.MustCompile(`\b(IMAP4_SSL|POP3_SSL|SMTP_SSL|FTP_TLS|starttls|stls|_create_unverified_context)\(\s*.*`)

// TestPythonTLSCallsPassContext covers the code that users copy or run.
func TestPythonTLSCallsPassContext(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	check := func(location, code string) {
		for _, call := range tlsCall.FindAllString(code, -1) {
			if !strings.Contains(call, "context=") {
				t.Errorf("%s: %s does not verify the server: pass ssl.create_default_context() by keyword", location, call)
			}
		}
	}
	for _, s := range snippets(t) {
		check(s.location, s.code)
	}
	for _, dir := range []string{"../../examples", "../../pyexec/sdk/coflux"} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if ext := filepath.Ext(path); err != nil || ext != ".py" && ext != ".md" {
				return err
			}
			code, err := os.ReadFile(path)
			check(path, string(code))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
