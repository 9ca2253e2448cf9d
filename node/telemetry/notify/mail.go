package notify

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/scheduler"
	gomail "github.com/wneessen/go-mail"
)

// envelope has the sender and the receivers of a mail.
type envelope struct {
	from *mail.Address
	to   []*mail.Address
}

func envelopeOf(u *url.URL) (e envelope, err error) {
	from, err := people(u, "from")
	if err == nil && len(from) > 1 {
		err = errors.New(`the address of a mail server needs ?from=A&to=B: "from" names more than one sender`)
	}
	if err != nil {
		return e, err
	}
	to, err := people(u, "to")
	if err != nil {
		return e, err
	}
	if _, err := mailClient(u); err != nil {
		return e, fmt.Errorf("the mail server cannot be used: %w", err)
	}
	return envelope{from[0], to}, nil
}

// plus stands for a + in a query, which may be a space or itself. It is itself in the part of a mail address before the @.
const plus = "\x00"

var localPart = regexp.MustCompile(`[^\s,;:<>"@\x00][^\s,;:<>"@]*@`)

// people reads the addresses in a field of the query.
func people(u *url.URL, field string) ([]*mail.Address, error) {
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", url.QueryEscape(plus)))
	if err != nil {
		return nil, errors.New("the address of a mail server has a % without two hexadecimal digits behind it: write %25 for the sign itself")
	}
	text := localPart.ReplaceAllStringFunc(query.Get(field), func(part string) string { return strings.ReplaceAll(part, plus, "+") })
	list, err := mail.ParseAddressList(strings.ReplaceAll(text, plus, " "))
	if err != nil {
		return nil, fmt.Errorf("the address of a mail server needs ?from=A&to=B: %q names nobody there", field)
	}
	return list, nil
}

// receivers are the addresses to which mails go.
func (e envelope) receivers() string {
	var all []string
	for _, to := range e.to {
		all = append(all, to.Address)
	}
	return strings.Join(all, ", ")
}

// mailClient makes a client for a mail server, without connecting to it.
func mailClient(u *url.URL) (*gomail.Client, error) {
	host, user := u.Hostname(), u.User.Username()
	ip := net.ParseIP(host)
	if ip != nil && ip.To4() == nil {
		host = "[" + host + "]"
	}
	options := []gomail.Option{gomail.WithTimeout(patience), gomail.WithSSLPort(false)}
	if u.Scheme == "smtp" {
		options = []gomail.Option{gomail.WithTimeout(patience), gomail.WithTLSPolicy(gomail.TLSOpportunistic)}
		if u.Port() == "" {
			ports := []string{"25", "587"}
			if user != "" { // the second is the one for users
				slices.Reverse(ports)
			}
			options = append(options, gomail.WithDialContextFunc(dialFirst(u.Hostname(), ports)))
		}
	}
	// The relay of a machine or a company often has a certificate that it made itself. An attacker between the two could as well remove the offer of
	// TLS, so refusing such a certificate protects nothing. A password is only sent to the server that the certificate names, or on this machine.
	if local := host == "localhost" || ip.IsLoopback(); local || u.Scheme == "smtp" && user == "" {
		options = append(options, gomail.WithTLSConfig(&tls.Config{ServerName: host, InsecureSkipVerify: true}))
	}
	if text := u.Port(); text != "" {
		port, err := strconv.Atoi(text)
		if err != nil {
			return nil, err
		}
		options = append(options, gomail.WithPort(port))
	}
	if user != "" {
		password, _ := u.User.Password()
		options = append(options, gomail.WithSMTPAuth(gomail.SMTPAuthAutoDiscover), gomail.WithUsername(user), gomail.WithPassword(password))
	}
	return gomail.NewClient(host, options...)
}

// dialFirst connects to the first port of a host that answers. A firewall may drop the packets to the others, so each port gets a part of the time.
func dialFirst(host string, ports []string) gomail.DialContextFunc {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		var first error
		for _, port := range ports {
			conn, err := (&net.Dialer{Timeout: patience / 3}).DialContext(ctx, network, net.JoinHostPort(host, port))
			if err == nil {
				return conn, nil
			}
			first = cmp.Or(first, err)
		}
		return nil, first
	}
}

// message makes the mail of an alert.
func (e envelope) message(n scheduler.NoticeContent) *gomail.Msg {
	return e.written(n.ID, n.CreatedAt, "[coflux] "+Title(n), strings.Join(lines(n), "\n")+"\n")
}

// written makes a mail. Its Message-ID is the id of the notice, so that a repeat can be recognised.
func (e envelope) written(id string, at int64, subject, body string) *gomail.Msg {
	m := gomail.NewMsg()
	m.FromMailAddress(e.from)
	m.ToMailAddress(e.to...)
	m.SetMessageIDWithValue(id + "@coflux")
	m.SetDateWithValue(time.UnixMilli(at))
	// Both keep replies of people who are away from coming back: RFC 3834, and for Exchange [MS-OXCMAIL] 2.1.3.2.20.
	m.SetGenHeader("Auto-Submitted", "auto-generated")
	m.SetGenHeader("X-Auto-Response-Suppress", "All")
	m.Subject(subject)
	m.SetBodyString(gomail.TypeTextPlain, body)
	return m
}

func (a Address) send(ctx context.Context, m *gomail.Msg) error {
	c, err := mailClient(a.url)
	if err != nil {
		return fmt.Errorf("the mail server cannot be used: %w", err)
	}
	err = c.DialAndSendWithContext(ctx, m)
	var unknown *tls.CertificateVerificationError
	if errors.As(err, &unknown) {
		return fmt.Errorf("this machine does not trust the certificate of the mail server %s (add its authority to those of the system): %w", a.url.Host, err)
	}
	if err != nil {
		return fmt.Errorf("the mail server %s took no mail: %w", a.url.Host, err)
	}
	return nil
}
