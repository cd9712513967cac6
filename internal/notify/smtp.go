package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net"
	"os"
	"strings"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"redflag/api"
	"redflag/internal/secreturl"
	"redflag/internal/sockets"
	"redflag/internal/text"
)

// The schemes of a mail server's address.
const (
	schemeStartTLS = "smtp"
	schemeTLS      = "smtps"
	schemePlain    = "smtp+insecure"
)

var smtpPorts = map[string]string{schemeStartTLS: "587", schemeTLS: "465", schemePlain: "25"}

// maxAnswers limits what a mail server may send during one delivery, in bytes.
const maxAnswers = 1 << 20

// smtpServer hands mails to a mail server. It never sends a password without TLS.
type smtpServer struct {
	url     secreturl.URL
	scheme  string
	addr    string
	tls     *tls.Config
	network sockets.Network
}

// NewSMTP returns a Mail that sends through the server at address, which may contain a user and a password. from may
// be empty if that user is a mail address. network may be nil.
func NewSMTP(network sockets.Network, address, from string, to []string) (*Mail, error) {
	server, err := parseServer(address)
	if err != nil {
		return nil, err
	}
	server.network = network
	from = cmp.Or(from, server.url.Reveal().User.Username())
	if !strings.Contains(from, "@") {
		return nil, api.Errorf(api.CodeInvalid, "a mail server needs the address of the sender").WithHint("add --mail-from redflag@example.org")
	}
	return newMail(server, from, to)
}

func parseServer(address string) (*smtpServer, error) {
	parsed, err := secreturl.Parse(address)
	u := parsed.Reveal()
	port, known := smtpPorts[u.Scheme]
	hasMore := strings.Trim(u.Path, "/") != "" || u.RawQuery != "" // such as the rest of a password
	if err != nil || !known || hasMore {
		return nil, api.Errorf(api.CodeInvalid, "the address of the mail server is not valid").
			WithHint("write it like smtp://mail.example.org:587 or smtps://mail.example.org:465, and percent-encode special characters in a user or a password")
	}
	if u.Scheme == schemePlain && u.User != nil {
		return nil, api.Errorf(api.CodeInvalid, "a password is never sent without TLS").WithHint("use smtp:// or smtps://, or leave out the user")
	}
	host := u.Hostname()
	s := &smtpServer{
		url: parsed, scheme: u.Scheme, addr: net.JoinHostPort(host, cmp.Or(u.Port(), port)),
		tls: &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12},
	}
	local := host == "localhost" || net.ParseIP(host).IsLoopback()
	if local && u.Scheme == schemeStartTLS && u.User == nil {
		s.scheme = schemePlain
	}
	return s, nil
}

func (s *smtpServer) send(ctx context.Context, from string, to []string, message []byte) error {
	conn, err := sockets.Dial(ctx, s.network, &net.Dialer{}, "tcp", s.addr)
	if err != nil {
		return fmt.Errorf("connect to the mail server: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	c, err := s.open(limitedConn{conn, io.LimitReader(conn, maxAnswers)})
	if err == nil {
		err = submit(c, from, to, message)
	}
	if err != nil {
		return fmt.Errorf("mail server %s: %s", s.addr, quote(cmp.Or(ctx.Err(), err)))
	}
	_ = c.Quit() // the server has accepted the mail
	return nil
}

// open starts TLS, greets the server and logs in.
func (s *smtpServer) open(conn net.Conn) (c *smtp.Client, err error) {
	switch s.scheme {
	case schemePlain:
		c = smtp.NewClient(conn)
	case schemeTLS:
		c = smtp.NewClient(tls.Client(conn, s.tls))
	default:
		c, err = smtp.NewClientStartTLS(conn, s.tls)
		if err != nil {
			return nil, fmt.Errorf("%w; for port 465 write smtps:// instead, and smtp+insecure:// for a relay without TLS", err)
		}
	}
	name, _ := os.Hostname() // it is empty after an error
	if err := c.Hello(cmp.Or(name, "localhost")); err != nil {
		return nil, err
	}
	user := s.url.Reveal().User
	if user == nil {
		return c, nil
	}
	password, _ := user.Password()
	login := sasl.NewPlainClient("", user.Username(), password)
	if !c.SupportsAuth(sasl.Plain) && c.SupportsAuth(sasl.Login) {
		login = sasl.NewLoginClient(user.Username(), password)
	}
	if err := c.Auth(login); err != nil {
		return nil, fmt.Errorf("log in: %w", err)
	}
	return c, nil
}

// submit sends a message. A mailbox that no longer exists must not silence the others, so these get the mail with a
// line about it.
func submit(c *smtp.Client, from string, to []string, message []byte) error {
	if err := c.Mail(from, nil); err != nil {
		return fmt.Errorf("sender %s: %w", from, err)
	}
	var refused []error
	for _, address := range to {
		err := c.Rcpt(address, nil)
		if answer, ok := errors.AsType[*smtp.SMTPError](err); ok && !answer.Temporary() {
			refused = append(refused, fmt.Errorf("recipient %s: %w", address, err))
		} else if err != nil {
			return fmt.Errorf("recipient %s: %w", address, err)
		}
	}
	if len(refused) == len(to) {
		return errors.Join(refused...)
	}
	var whole bytes.Buffer
	domain := from[strings.LastIndex(from, "@")+1:]
	fmt.Fprintf(&whole, "Message-ID: <%s@%s>\n%s", rand.Text(), domain, message)
	body := quotedprintable.NewWriter(&whole)
	for _, err := range refused {
		fmt.Fprintf(body, "The mail server has refused the %s\n", quote(err))
	}
	if err := body.Close(); err != nil {
		return err
	}
	data, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := whole.WriteTo(data); err != nil {
		return err
	}
	return data.Close()
}

// quote returns an error that may contain a server's answer as one short line.
func quote(err error) string { return text.OneLine(text.Head(err.Error(), maxOutput)) }

// limitedConn is a connection that reads from limited.
type limitedConn struct {
	net.Conn
	limited io.Reader
}

func (c limitedConn) Read(b []byte) (int, error) { return c.limited.Read(b) }
