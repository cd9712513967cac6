package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"redflag/api"
	_ "redflag/internal/testing/testwait" // these tests have real timers
)

// inbox is a session of a mail server, which has no mailbox for gone@example.org.
type inbox chan string

func (inbox) Reset()                               {}
func (inbox) Logout() error                        { return nil }
func (inbox) Mail(string, *smtp.MailOptions) error { return nil }
func (inbox) AuthMechanisms() []string             { return []string{sasl.Plain} }

func (inbox) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, user, password string) error {
		if user != "me@example.org" || password != "secret" {
			return smtp.ErrAuthFailed
		}
		return nil
	}), nil
}

func (inbox) Rcpt(to string, _ *smtp.RcptOptions) error {
	if to == "gone@example.org" {
		return &smtp.SMTPError{Code: 550, Message: "no such mailbox"}
	}
	return nil
}

func (in inbox) Data(r io.Reader) error {
	b, err := io.ReadAll(r)
	in <- string(b)
	return err
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func TestSMTP(t *testing.T) {
	https := httptest.NewTLSServer(nil) // for its certificate
	defer https.Close()
	certified := &tls.Config{Certificates: https.TLS.Certificates}
	const login, ops, gone = "me%40example.org:secret@", "ops@example.org", "gone@example.org"
	for name, tc := range map[string]struct {
		server, prefix, to string
		untrusted          bool
		problem, says      string
	}{
		"STARTTLS":            {server: schemeStartTLS, prefix: "smtp://" + login, to: ops},
		"TLS":                 {server: schemeTLS, prefix: "smtps://" + login, to: ops},
		"relay":               {prefix: "smtp+insecure://", to: ops},
		"one mailbox is gone": {prefix: "smtp://", to: ops + " " + gone, says: "refused the recipient " + gone},
		"all are gone":        {prefix: "smtp://", to: gone, problem: "no such mailbox"},
		"no STARTTLS":         {prefix: "smtp://" + login, to: ops, problem: "STARTTLS"},
		"wrong password":      {server: schemeStartTLS, prefix: "smtp://me:secret2@", to: ops, problem: "log in: SMTP error 535: Authentication failed; " + LoginAdvice},
		"unknown certificate": {server: schemeStartTLS, prefix: "smtp://" + login, to: ops, untrusted: true, problem: "certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			got := make(inbox, 1)
			server := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
				if c.Hostname() == "localhost" {
					return nil, &smtp.SMTPError{Code: 421, Message: "try again later"}
				}
				return got, nil
			}))
			server.ErrorLog = log.New(io.Discard, "", 0)
			l := listen(t)
			switch tc.server {
			case schemeStartTLS:
				server.TLSConfig = certified
			case schemeTLS:
				l = tls.NewListener(l, certified)
			}
			go server.Serve(l)
			m, err := NewSMTP(nil, tc.prefix+l.Addr().String(), "redflag@example.org", strings.Fields(tc.to))
			require.NoError(t, err)
			roots := x509.NewCertPool()
			if !tc.untrusted {
				roots.AddCert(https.Certificate())
			}
			m.via.(*smtpServer).tls.RootCAs = roots

			require.Equal(t, tc.problem == "", m.Check(t.Context()) == nil)
			require.Empty(t, got, "a check sends nothing")
			err = send(t.Context(), m, []Notice{{FleetEvent: ownEvent(KindTest, api.SeverityInfo, time.Now(), "hello")}})
			if tc.problem != "" {
				require.ErrorContains(t, err, tc.problem)
				require.NotContains(t, err.Error(), "secret")
				require.Empty(t, got)
				return
			}
			require.NoError(t, err)
			whole := <-got
			message, err := mail.ReadMessage(strings.NewReader(whole))
			require.NoError(t, err)
			require.Equal(t, "[RedFlag] info: hello", message.Header.Get("Subject"))
			require.Regexp(t, `^<\w+@example.org>$`, message.Header.Get("Message-ID"))
			require.Contains(t, whole, tc.says)
		})
	}
}

func TestSilentMailServerEndsWithTheContext(t *testing.T) {
	m, err := NewSMTP(nil, "smtp://"+listen(t).Addr().String(), "redflag@example.org", []string{"ops@example.org"})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Regexp(t, "deadline|timeout", m.Deliver(ctx, []Notice{{}}))
}

func TestAddressesOfMailServers(t *testing.T) {
	for _, address := range []string{"mail.example.org:25", "https://mail.example.org", "smtp+insecure://me:secret@mail.example.org", "smtp://me:12/secret@mail.example.org"} {
		_, err := parseServer(address)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), address)
		require.NotContains(t, err.Error(), "secret")
	}
	s, err := parseServer("smtp://mail.example.org")
	require.NoError(t, err)
	require.Equal(t, schemeStartTLS, s.scheme)
	require.Equal(t, "mail.example.org:587", s.addr)
	_, err = NewSMTP(nil, "smtp://mail.example.org", "", []string{"ops@example.org"})
	require.ErrorContains(t, err, "sender")
}

func TestOwnNameGetsItsDomain(t *testing.T) {
	const hosts = "127.0.0.1 localhost # laptop.old.example\n10.0.0.2 laptop2.example.org\n127.0.1.1\tlaptop.example.org laptop\n"
	require.Equal(t, "laptop.example.org", qualified("laptop", hosts))
	require.Equal(t, "desk", qualified("desk", hosts))
	require.Equal(t, "laptop.example", qualified("laptop.example", hosts))
}

func TestStandbyFindsAMailServerThatIsGone(t *testing.T) {
	l := listen(t)
	m, err := NewSMTP(nil, "smtp://"+l.Addr().String(), "redflag@example.org", []string{"ops@example.org"})
	require.NoError(t, err)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return make(inbox), nil }))
	go server.Serve(l)
	r := &relay{cfg: &Config{Standby: true}, to: m}
	require.NoError(t, r.checkMailServer(t.Context()))
	require.NoError(t, server.Close())
	require.NoError(t, r.checkMailServer(t.Context()), "not each poll asks")
	r.mailServer.at = r.mailServer.at.Add(-checkEvery)
	require.Error(t, r.checkMailServer(t.Context()))
}
