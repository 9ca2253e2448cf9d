//go:build e2e

package compat

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// mailbox is an IMAP server on loopback, with only the commands that new_mail uses. It lets the
// format tests run without Dovecot.
type mailbox struct {
	env []string // tells ../testdata/formats/code/feeds.py how to connect

	mu       sync.Mutex
	validity int      // UIDVALIDITY
	subjects []string // the email at index i has the UID i+1
}

// startMailbox serves the two emails that the stored data has processed.
func startMailbox(t *testing.T) *mailbox {
	t.Helper()
	https := httptest.NewTLSServer(nil) // only for its certificate, which is valid for 127.0.0.1
	https.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: https.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: https.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	b := &mailbox{env: []string{"MAIL_PORT=" + port, "MAIL_CA=" + ca}, validity: 1, subjects: []string{"a", "b"}}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go b.serve(conn)
		}
	}()
	return b
}

// set replaces the emails and their UIDVALIDITY.
func (b *mailbox) set(validity int, subjects ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.validity, b.subjects = validity, subjects
}

// serve responds to the commands of one client, which sees the emails as of when it connected.
func (b *mailbox) serve(conn net.Conn) {
	defer conn.Close()
	b.mu.Lock()
	validity, subjects := b.validity, b.subjects
	b.mu.Unlock()
	fmt.Fprint(conn, "* OK ready\r\n")
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		tag, command, _ := strings.Cut(lines.Text(), " ")
		switch words := strings.Fields(strings.TrimPrefix(command, "UID ")); words[0] {
		case "CAPABILITY":
			fmt.Fprint(conn, "* CAPABILITY IMAP4rev1\r\n")
		case "EXAMINE":
			fmt.Fprintf(conn, "* %d EXISTS\r\n* OK [UIDVALIDITY %d]\r\n", len(subjects), validity)
		case "SEARCH": // the client discards the UIDs that it did not ask for
			fmt.Fprint(conn, "* SEARCH")
			for i := range subjects {
				fmt.Fprint(conn, " ", i+1)
			}
			fmt.Fprint(conn, "\r\n")
		case "FETCH":
			for field := range strings.SplitSeq(words[1], ",") {
				uid, _ := strconv.Atoi(field)
				text := fmt.Sprintf("Message-ID: <%[1]s@example.com>\r\nDate: Thu, 24 Dec 2026 09:00:00 +0000\r\nFrom: joe@example.com\r\nSubject: %[1]s\r\n\r\n", subjects[uid-1])
				const body = "hello\r\n"
				size := len(text) + len(body)
				if !strings.Contains(command, "HEADER") {
					text += body
				}
				fmt.Fprintf(conn, "* %[1]d FETCH (UID %[1]d RFC822.SIZE %d INTERNALDATE \"24-Dec-2026 09:00:00 +0000\" BODY[] {%d}\r\n%s)\r\n", uid, size, len(text), text)
			}
		}
		fmt.Fprintf(conn, "%s OK done\r\n", tag)
	}
}
