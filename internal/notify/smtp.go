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
	"net/textproto"
	"slices"
	"strings"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
	"redflag/internal/net/sockets"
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
	return s.session(ctx, func(c *smtp.Client) error { return submit(c, from, to, message) })
}

// check goes as far as send, but ends before the message.
func (s *smtpServer) check(ctx context.Context, from string, to []string) error {
	return s.session(ctx, func(c *smtp.Client) error {
		_, err := envelope(c, from, to)
		return err
	})
}

func (s *smtpServer) session(ctx context.Context, work func(*smtp.Client) error) error {
	conn, err := sockets.Dial(ctx, s.network, &net.Dialer{}, "tcp", s.addr)
	if err != nil {
		return fmt.Errorf("connect to the mail server: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	c, err := s.open(readingFrom{conn, io.LimitReader(conn, maxAnswers)})
	if err == nil {
		err = work(c)
	}
	if err == nil {
		_ = c.Quit() // the server has accepted the mail
		return nil
	}
	problem := fmt.Sprintf("mail server %s: %s", s.addr, quote(cmp.Or(ctx.Err(), err)))
	if isAboutLogin(err) {
		return &LoginError{Problem: problem}
	}
	return errors.New(problem)
}

// LoginError means that a mail server has refused a login, or demands one.
type LoginError struct{ Problem string }

func (e *LoginError) Error() string { return e.Problem + "; " + LoginAdvice }

// LoginAdvice says what the two largest providers need in place of an account's own password.
const LoginAdvice = "check the user and the password. Gmail needs an app password, not that of the account. " +
	"Microsoft 365 takes no password by default: name your tenant's MX host without a user, as in smtp://example-org.mail.protection.outlook.com:25, " +
	"which delivers to your own organisation, or set up a connector"

// errLogin marks a failure after the server has begun to check the user.
var errLogin = errors.New("log in")

// isAboutLogin reports whether a server has refused a login, or demands one.
func isAboutLogin(err error) bool {
	const loginRequired = 530
	answer, isAnswer := errors.AsType[*smtp.SMTPError](err)
	if !isAnswer || answer.Temporary() {
		return false
	}
	demandsTLS := strings.Contains(answer.Message, "TLS") // has the same code
	return errors.Is(err, errLogin) || (answer.Code == loginRequired && !demandsTLS)
}

// open starts TLS, greets the server and logs in.
func (s *smtpServer) open(conn net.Conn) (*smtp.Client, error) {
	name := greetingName(conn.LocalAddr())
	switch s.scheme {
	case schemeTLS:
		conn = tls.Client(conn, s.tls)
	case schemeStartTLS:
		if err := askForTLS(conn, name); err != nil {
			return nil, fmt.Errorf("%w; %s", err, s.otherSchemes())
		}
		secured := tls.Client(conn, s.tls)
		// The client waits for a greeting, which the server has already sent.
		conn = readingFrom{secured, io.MultiReader(strings.NewReader("220 ready\r\n"), secured)}
	}
	c := smtp.NewClient(conn)
	if err := c.Hello(name); err != nil {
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
		return nil, fmt.Errorf("%w: %w", errLogin, err)
	}
	return c, nil
}

func (s *smtpServer) otherSchemes() string {
	if s.url.Reveal().User != nil {
		return "for port 465 write smtps:// instead"
	}
	return "for port 465 write smtps:// instead, and smtp+insecure:// for a relay without TLS"
}

// askForTLS is the dialogue before STARTTLS. The package smtp would greet as localhost, on which some servers hang up.
func askForTLS(conn net.Conn, name string) error {
	const ready, accepted = 220, 250
	server := textproto.NewConn(conn)
	if _, _, err := server.ReadResponse(ready); err != nil {
		return err
	}
	if err := server.PrintfLine("EHLO %s", name); err != nil {
		return err
	}
	_, offers, err := server.ReadResponse(accepted)
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(strings.ToUpper(offers)), "STARTTLS") {
		return errors.New("the server does not offer STARTTLS")
	}
	if err := server.PrintfLine("STARTTLS"); err != nil {
		return err
	}
	_, _, err = server.ReadResponse(ready)
	return err
}

// envelope names the sender and the recipients. It returns the errors of those that are refused for good, unless all are.
func envelope(c *smtp.Client, from string, to []string) (refused []error, err error) {
	if err := c.Mail(from, nil); err != nil {
		return nil, fmt.Errorf("sender %s: %w", from, err)
	}
	for _, recipient := range to {
		err := c.Rcpt(recipient, nil)
		if answer, ok := errors.AsType[*smtp.SMTPError](err); ok && !answer.Temporary() {
			refused = append(refused, fmt.Errorf("recipient %s: %w", recipient, err))
		} else if err != nil {
			return nil, fmt.Errorf("recipient %s: %w", recipient, err)
		}
	}
	if len(refused) == len(to) {
		return nil, errors.Join(refused...)
	}
	return refused, nil
}

// submit sends a message. A mailbox that no longer exists must not silence the others, so these get the mail with a
// line about it.
func submit(c *smtp.Client, from string, to []string, message []byte) error {
	refused, err := envelope(c, from, to)
	if err != nil {
		return err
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

// readingFrom is a connection that reads from another source.
type readingFrom struct {
	net.Conn
	source io.Reader
}

func (c readingFrom) Read(b []byte) (int, error) { return c.source.Read(b) }
