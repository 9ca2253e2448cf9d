//go:build e2e

package servers

import (
	"fmt"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// mailPassword has characters that IMAP's LOGIN command cannot carry.
const mailPassword = `grüß"dich\now`

// startDovecot starts an IMAP server for localhost with TLS on its port, and STARTTLS on the next
// one. Its certificate authority is ca.pem in its directory.
func startDovecot(t *testing.T, dovecot, openssl string) *realServer {
	t.Helper()
	s := newRealServer(t)
	group, err := user.LookupGroupId(s.account.Gid)
	s.must(err)
	newCertificate := []string{openssl, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "1"}
	s.run(append(newCertificate, "-subj", "/CN=Office CA", "-keyout", "ca.key", "-out", "ca.pem")...)
	s.run(append(newCertificate, "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost",
		"-CA", "ca.pem", "-CAkey", "ca.key", "-keyout", "key.pem", "-out", "cert.pem")...)
	s.write("users", "invoices:{PLAIN}"+mailPassword+"\nplain user:{PLAIN}pass\"word\n")
	config := s.write("dovecot.conf", fmt.Sprintf(`
protocols = imap
listen = 127.0.0.1
base_dir = %[1]s/run
state_dir = %[1]s/state
log_path = %[1]s/log
default_internal_user = %[2]s
default_login_user = %[2]s
default_internal_group = %[3]s
first_valid_uid = 1
ssl = required
ssl_cert = <%[1]s/cert.pem
ssl_key = <%[1]s/key.pem
auth_mechanisms = plain xoauth2
auth_username_chars =
auth_failure_delay = 0
mail_location = maildir:%[1]s/mail/%%u
mail_fsync = never
passdb {
  driver = passwd-file
  args = %[1]s/users
}
userdb {
  driver = static
  args = uid=%[2]s gid=%[3]s home=%[1]s/mail/%%u
}
service anvil {
  chroot =
  unix_listener anvil-auth-penalty {
    mode = 0
  }
}
service imap-login {
  chroot =
  inet_listener imaps {
    port = %[4]d
  }
  inet_listener imap {
    port = %[5]d
  }
}
`, s.dir, s.account.Username, group.Name, s.port, s.port+1))
	s.start(syscall.SIGTERM, dovecot, "-F", "-c", config)
	return s
}

// mailScript runs a command of testdata/mail.py.
func mailScript(s *realServer, args ...string) {
	s.t.Helper()
	runServerScript(s.t, "mail.py", append([]string{s.dir, strconv.Itoa(s.port), mailPassword}, args...)...)
}

func TestNewMailWithDovecot(t *testing.T) {
	t.Parallel()
	mailScript(startDovecot(t, realProgram(t, "dovecot"), realProgram(t, "openssl")), "test")
}

// The documentation example starts one run per message, while the nodes are killed and the folder
// is recreated.
func TestNewMailOnThreeNodes(t *testing.T) {
	t.Parallel()
	s := startDovecot(t, realProgram(t, "dovecot"), realProgram(t, "openssl"))
	m := e2e.NewMesh(t)
	localArgs := fmt.Sprintf(`"localhost", "invoices", port=%d, ca_file=%q, every=1, max_size=1_000_000`, s.port, filepath.Join(s.dir, "ca.pem"))
	code := strings.Replace(sourcesExample(t, "new_mail"), `"mail.example.com", "invoices"`, localArgs, 1)
	if strings.Contains(code, "example.com") {
		t.Fatalf("the example would connect to an external host; update the replacement above:\n%s", code)
	}
	m.Write("office.py", code+holdPolls+`
hold(book.on)

@workflow(on=new_mail(`+localArgs+`, password_secret="MAIL_PASSWORD", folder="Stapel", batch=True, existing=True), requires={"node": "n2"})
def count(mails: list[Mail]):
    return sum(len(file.read_bytes()) for mail in mails for file in mail.attachments)
`)
	mailScript(s, "send", "INBOX", "apple", "huge", "bare", "broken", "forwarded", "signed", "long")
	mailScript(s, strings.Fields("send Stapel broken"+strings.Repeat(" signed", 160))...)
	for range 3 {
		m.Add("--repo", "office")
	}
	m.Ready()
	s.must(m.Nodes[0].Client.SetSecret(t.Context(), m.Workspace, "MAIL_PASSWORD", mailPassword))
	m.Nodes[0].AwaitOutput("run or skip 7 existing emails", "triggers")
	m.Nodes[0].ExpectCLI("starts runs for its existing", "triggers", "resume", "book", "--existing", "run")
	booked := func(name string) string { return `book \["` + name + `.pdf has 100 bytes"\]` }
	runs := &runOutcomes{m: m}
	runs.expect(booked("apple"), booked("bare"), booked("forwarded"), booked("signed"), booked("long"),
		"book failed: RuntimeError: the email 'huge' from .*", "book failed: RuntimeError: the email 'broken' from .*",
		"count 15000", "count 1000", "count failed: RuntimeError: the email 'broken' from .*")

	killDuringPoll(m, func() { mailScript(s, "send", "INBOX", "during") })
	runs.expect(booked("during"))
	killBetweenPolls(m, func() {
		mailScript(s, "send", "INBOX", "before")
		mailScript(s, "renumber", "INBOX")
		mailScript(s, "send", "INBOX", "after")
	})
	runs.expect(booked("before"), booked("after"))
	runs.expectNoMore("office/book")
	m.Nodes[0].ExpectCLI(`new_mail\(invoices, INBOX\)`, "triggers")
}
