package patches

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/mail"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/notify"
	"redflag/packaging"
)

const defaultSendmail = "/usr/sbin/sendmail"

// mailStep configures the notifier, once its way to send mail has been tried.
type mailStep struct {
	given      []string
	smtp, from string

	current config
	to      []string
	values  map[string]any // to write
}

func (m *mailStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&m.given, "mail", nil, "mail address to notify when a problem needs attention, or none for no mail; may be repeated")
	f.StringVar(&m.smtp, "smtp", "", "URL of the mail server to use instead of sendmail, such as smtp://USER@mail.example.org; if the URL contains a password, put the URL in the environment variable REDFLAG_SMTP instead")
	f.StringVar(&m.from, "mail-from", "", "sender of the mails (default: the user of --smtp, or the first recipient)")
}

func (m *mailStep) ask(ctx context.Context, s *setup) (err error) {
	m.current, err = s.stage.readConfig(stagedNotify)
	if err != nil {
		return err
	}
	err = s.ask(ctx, question{
		intro: "Name one or more addresses, such as you@example.org.",
		text:  "Mail problems to which address?", flag: "mail", given: strings.Join(m.given, ","),
		fallback: cmp.Or(m.current.text("mail"), none), take: m.takeRecipients,
	})
	if err != nil || len(m.to) == 0 {
		return err
	}
	m.values = map[string]any{"mail": m.to}
	m.from = cmp.Or(m.from, m.current.text("mail-from"))
	server := cmp.Or(m.smtp, m.current.text("smtp"))
	_, missing := exec.LookPath(defaultSendmail)
	hasSendmail := m.current.text("sendmail") != "" || missing == nil
	if server == "" && s.stage.local && hasSendmail {
		err := m.testSendmail(ctx, s)
		if err == nil || ctx.Err() != nil {
			return err
		}
		s.sayf("sendmail does not work for the user daemon, as which the notifier runs, so a mail server is needed: %v", err)
	}
	shown := withoutPassword(server)
	return s.ask(ctx, question{
		intro: "A host or host:port is enough, such as mail.example.org:587. To log in, put USER@ in front.",
		text:  "Through which mail server, such as smtp://USER@mail.example.org?", flag: "smtp", given: m.smtp, fallback: shown,
		take: func(answer string) error {
			if answer == shown {
				answer = server
			}
			return m.takeServer(ctx, s, answer)
		},
	})
}

// withoutPassword masks the password in the URL of a mail server.
func withoutPassword(server string) string {
	u, err := url.Parse(server)
	if err != nil || u.Host == "" {
		return ""
	}
	return u.Redacted()
}

func (m *mailStep) takeRecipients(answer string) error {
	m.to = itemsOf(answer)
	for _, address := range m.to {
		if _, err := mail.ParseAddress(address); err != nil {
			return api.Errorf(api.CodeInvalid, "%.80q is not a mail address", address).WithHint("write you@example.org, or none")
		}
	}
	return nil
}

func (m *mailStep) takeServer(ctx context.Context, s *setup, answer string) error {
	if isOneOf(answer, none) {
		m.to = nil
		return nil
	}
	bare := !strings.Contains(answer, "://")
	if bare {
		answer = "smtp://" + answer
	}
	server, err := url.Parse(answer)
	if err != nil || server.Host == "" { // err would show the password
		return api.Errorf(api.CodeInvalid, "a valid address of a mail server is required to send mail").
			WithHint("enter an address such as smtp://USER@mail.example.org (smtp+insecure://HOST for a relay without TLS), or enter \"none\" to continue without mail")
	}
	user := server.User.Username()
	_, hasPassword := server.User.Password()
	if user != "" && !hasPassword && s.terminal() != nil {
		password, err := s.askSecret(ctx, "Password of "+user+": ")
		if err != nil {
			return err
		}
		server.User = url.UserPassword(user, password)
	}
	sender := m.to[0]
	if strings.Contains(user, "@") {
		sender = user
	}
	sender = cmp.Or(m.from, sender)
	if bare {
		return m.testBare(ctx, s, *server, sender)
	}
	return m.test(ctx, s, server.String(), sender)
}

// testBare tries a server that was named without a scheme. It gives up TLS only if a person agrees.
func (m *mailStep) testBare(ctx context.Context, s *setup, server url.URL, from string) (err error) {
	s.sayf("Looking for a port with TLS on the mail server. It is normal for some attempts to fail.")
	var refusal error
	for _, candidate := range withTLS(server) {
		s.sayf("  trying %s", candidate.Redacted())
		err = m.test(ctx, s, candidate.String(), from)
		if err == nil || ctx.Err() != nil {
			return err
		}
		if isAboutLogin(err) {
			refusal = err
		}
		if refusal != nil && server.User != nil { // the port was right, and more attempts could lock the account
			return refusal
		}
		if failed, ok := errors.AsType[*api.Error](err); ok { // without its hint, because the search goes on
			s.sayf("    %s", failed.Message)
		}
	}
	if refusal != nil {
		return refusal
	}
	if server.User != nil || !s.agrees(ctx, "Try without TLS? Others on the network could then read the mails.") {
		return err
	}
	server.Scheme = "smtp+insecure"
	return m.test(ctx, s, server.String(), from)
}

// withTLS returns the usual ways to reach a mail server with TLS.
func withTLS(server url.URL) (candidates []url.URL) {
	ports := []string{"587", "465", "25"}
	if server.Port() != "" {
		ports = []string{server.Port()}
	}
	for _, port := range ports {
		candidate := server
		candidate.Host = net.JoinHostPort(server.Hostname(), port)
		if port == "465" {
			candidate.Scheme = "smtps"
		}
		candidates = append(candidates, candidate)
	}
	return candidates
}

// testSendmail sends a test mail as the service's user, who has neither the operator's files nor their environment.
func (m *mailStep) testSendmail(ctx context.Context, s *setup) error {
	asService := "runuser -u daemon -- env -i " + packaging.ServicePath + " "
	if os.Geteuid() != 0 {
		asService = "sudo " + asService
	}
	to, err := notify.NewMail(asService+cmp.Or(m.current.text("sendmail"), defaultSendmail), m.from, m.to)
	if err != nil {
		return err
	}
	if err := sendTestMail(ctx, s, to); err != nil {
		return err
	}
	if m.from != "" {
		m.values["mail-from"] = m.from
	}
	s.sayf("sendmail has accepted a mail to %s from the notifier's user", strings.Join(m.to, ", "))
	return nil
}

// test tries a mail server. The test mail comes from install.sh, which sends it as the service. If that will run
// elsewhere and later, this computer sends one too.
func (m *mailStep) test(ctx context.Context, s *setup, server, from string) error {
	to, err := notify.NewSMTP(cli.Sockets(s.cmd), server, from, m.to)
	if err != nil {
		return err
	}
	m.values["smtp"] = server
	m.values["mail-from"] = from
	outcome := "the mail server accepts mail to %s"
	if s.stage.local {
		err = to.Check(ctx)
	} else {
		err = sendTestMail(ctx, s, to)
		outcome = "sent a test mail to %s: check that it arrives"
	}
	if err != nil {
		return explainMailError(err, server)
	}
	s.sayf(outcome, strings.Join(m.to, ", "))
	return nil
}

func sendTestMail(ctx context.Context, s *setup, to *notify.Mail) error {
	return notify.Test(ctx, notify.Config{
		Destinations: []notify.Destination{to}, Severity: api.SeverityWarning, Interval: time.Minute,
		Connect: func() (*api.Client, error) { return s.client, nil },
	})
}

// explainMailError adds the next step to a failed test.
func explainMailError(err error, server string) error {
	const failed = "the test mail was not sent: %v"
	if refusal, ok := errors.AsType[*notify.LoginError](err); ok {
		return api.Errorf(api.CodeUnavailable, failed, refusal.Problem).WithHint(notify.LoginAdvice)
	}
	relay := " For a relay without TLS, use smtp+insecure://HOST."
	if strings.Contains(server, "@") {
		relay = ""
	}
	return api.Errorf(api.CodeUnavailable, failed, err).WithHint("name another server (--smtp).%s To continue without mail, use \"none\"", relay)
}

func isAboutLogin(err error) bool {
	failed, ok := errors.AsType[*api.Error](err)
	return ok && failed.Hint == notify.LoginAdvice
}

func (m *mailStep) apply(ctx context.Context, s *setup) error {
	usual := installedAt[stagedNotifyCredential]
	// Such a file has only offered the defaults. Without a credential, it would make install.sh fail.
	isAdopted := !s.stage.local && m.current.text("credential") == usual && !s.stage.has(stagedNotifyCredential)
	switch {
	case len(m.to) == 0 && (len(m.current) == 0 || isAdopted):
		cli.Warn(s.cmd, "without mail, nobody is told when patching fails", "to get mail about failures, run: redflag patches setup --mail ADDRESS")
		return os.RemoveAll(s.stage.path(stagedNotify))
	case len(m.to) == 0:
		s.sayf("you chose no mail, but a notifier was set up earlier, and the notifier stays as it is; to stop it: sudo systemctl disable --now redflag-notify")
		if s.stage.has(stagedNotifyCredential) {
			_, err := s.keepCredential(ctx, s.stage.path(stagedNotifyCredential))
			return err
		}
		return nil
	case len(m.current) == 0:
		m.values["severity"] = string(api.SeverityWarning)
	}
	if cmp.Or(m.current.text("credential"), usual) == usual {
		m.values["credential"] = usual
		if err := s.ensureCredential(ctx, stagedNotifyCredential, "notify", api.OperatorViewer); err != nil {
			return err
		}
		if err := m.prepareStandby(ctx, s); err != nil {
			return err
		}
	}
	return s.stage.writeConfig(stagedNotify, m.values)
}
