package simulation

import (
	"io"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// link is one way in which a fleet that nobody watches stops being patched.
type link struct {
	name   string
	breaks func(*chain)
	// cause and remedy are patterns that one notice must match. repair does what the remedy says.
	cause, remedy string
	repair        func(*chain)
}

var links = []link{
	{
		name:   "timer off",
		breaks: func(c *chain) { c.timerOff = true },
		cause:  "policy daily has not run for its date 2035-01-01 02:00 UTC: its timer is off",
		remedy: "systemctl enable --now redflag-patches.timer",
		repair: func(c *chain) { c.timerOff = false },
	},
	{
		name: "credential expired",
		breaks: func(c *chain) {
			c.skipAYear(func() {
				c.person("keys", "renew", "root")
				c.person("keys", "renew", "targets")
			})
		},
		cause:  "policy daily has not run .* the credential of timer has expired",
		remedy: "redflag keys renew",
		repair: func(c *chain) { c.person("keys", "renew", "--yes") },
	},
	{
		name:   "canary gone",
		breaks: func(c *chain) { c.person("agents", "label", canary, "ring-") },
		cause:  "policy daily has failed: no agent of the rollout has label:ring=canary",
		remedy: "redflag agents label",
		repair: func(c *chain) { c.person("agents", "label", canary, "ring=canary") },
	},
	{
		name:   "source not allowed",
		breaks: func(c *chain) { c.Set("", api.SettingMirrorOrigins, simtest.VendorIP) },
		cause:  "policy daily has failed: .*nodes may not fetch from " + simtest.SourceIP,
		remedy: "add it to the setting mirror.origins",
		repair: func(c *chain) { c.Set("", api.SettingMirrorOrigins, simtest.SourceIP) },
	},
	{
		name: "source renamed",
		breaks: func(c *chain) {
			c.source.Reject("Repository changed its 'Label' value from 'Debian-Security' to 'Renamed'")
		},
		cause:  "changed its 'Label' value",
		remedy: "apt-get update --allow-releaseinfo-change",
		repair: func(c *chain) { c.source.Reject("") },
	},
	{
		name:   "key of the source expired",
		breaks: func(c *chain) { c.source.Reject("The following signatures were invalid: EXPKEYSIG 54404762BBB6E853") },
		cause:  "EXPKEYSIG",
		remedy: `next:.*\bkey\b`,
		repair: func(c *chain) { c.source.Reject("") },
	},
	{
		name: "signing key expired",
		breaks: func(c *chain) {
			c.skipAYear(func() { c.replaceCredential("timer", filepath.Join(c.dir, "operator.json")) })
		},
		cause:  "policy daily has failed: the signed root metadata has expired",
		remedy: "redflag keys renew",
		repair: func(c *chain) { c.person("keys", "renew", "--yes") },
	},
	{
		name:   "node dead",
		breaks: func(c *chain) { c.Node.Stop() },
		cause:  "the events of the cluster cannot be read: no server answers",
		remedy: "systemctl start redflag-node",
		repair: func(c *chain) { c.Node.Start() },
	},
	{
		name:   "notifier dead",
		breaks: func(c *chain) { c.notifierOff = true },
		cause:  "has not read the events since",
		remedy: "systemctl restart redflag-notify",
		repair: func(c *chain) { c.notifierOff = false },
	},
}

// TestEachBrokenLinkIsTold breaks one link before a patch day. Within two days a mail, or without a notifier health, names
// the cause and its remedy. After that remedy the update arrives, and the event is resolved.
func TestEachBrokenLinkIsTold(t *testing.T) {
	tier.CI(t, "simulates a fleet for each link")
	for _, l := range links {
		t.Run(l.name, func(t *testing.T) {
			withTimer(t, func(r *timer) {
				cause := regexp.MustCompile(l.cause)
				remedy := regexp.MustCompile(l.remedy)
				c := newChain(r)
				require.NotRegexp(r.T, cause, c.notices())

				l.breaks(c)
				c.offer("openssl=2")
				c.withinTwoDays("the cause and its remedy", func() bool {
					return slices.ContainsFunc(c.notices(), func(n string) bool { return cause.MatchString(n) && remedy.MatchString(n) })
				})

				l.repair(c)
				c.withinTwoDays("the update", func() bool { return c.Machine("shop-1").Record().Packages["openssl"] == "2" })
				c.withinTwoDays("the end of the event", func() bool { return !cause.MatchString(c.person("events", "--json")) })
			})
		})
	}
}

// chain is a fleet with a daily policy, a notifier and a mail server.
type chain struct {
	*timer
	inbox                 *inbox
	notifyDir             string
	timerOff, notifierOff bool
}

const mailIP = "127.72.9.25"

// newChain returns a chain whose timer and notifier have run once.
func newChain(r *timer) *chain {
	t := r.T
	c := &chain{timer: r, inbox: &inbox{}, notifyDir: t.TempDir()}
	ln, err := r.Net.Host(mailIP).Listen(t.Context(), &net.ListenConfig{}, "tcp", mailIP+":25")
	require.NoError(t, err)
	server := smtp.NewServer(c.inbox)
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })

	r.person("operator", "create", "notify", "--role", "viewer", "--ttl", "1y", "--out", c.notifyCredential())
	r.policy("daily", "when: daily 02:00-03:00\nwave: label:ring=canary")
	r.says("no update is missing")
	output, ok := c.notify()
	require.True(t, ok, output)
	return c
}

func (c *chain) notifyCredential() string { return filepath.Join(c.notifyDir, "notify.json") }

func (c *chain) notify() (output string, ok bool) {
	_, output, ok = c.Run(c.T.Context(), c.Node.Host, "notify", "--once", "--severity", "warning", "--state-dir", c.notifyDir, "--credential", c.notifyCredential(),
		"--mail", "ops@example.org", "--mail-from", "redflag@example.org", "--smtp", "smtp+insecure://"+mailIP+":25")
	return output, ok
}

// withinTwoDays runs the timer and the notifier every second hour, until done returns true.
func (c *chain) withinTwoDays(what string, done func() bool) {
	c.T.Helper()
	const pause = 2 * time.Hour
	var lastRun, lastPoll string
	for end := time.Now().Add(2 * simtest.Day); !done(); {
		time.Sleep(time.Until(time.Now().Truncate(pause).Add(pause)))
		if !c.timerOff {
			lastRun, _ = c.fire()
		}
		time.Sleep(10 * time.Minute)
		if !c.notifierOff {
			lastPoll, _ = c.notify()
		}
		if time.Now().After(end) {
			c.T.Fatalf("still waiting for %s\n%s%s%s", what, lastRun, lastPoll, strings.Join(c.notices(), "\n"))
		}
	}
}

// notices returns each event that was mailed or, without a notifier, what health prints.
func (c *chain) notices() []string {
	if c.notifierOff {
		_, output, _ := c.Type("health")
		return []string{output}
	}
	c.inbox.mu.Lock()
	defer c.inbox.mu.Unlock()
	return slices.Clone(c.inbox.notices)
}

// skipAYear lets all expire that lasts a year, except for the notifier's credential and what renew extends. Everything is
// off meanwhile, because idle days take most of the time of a simulation.
func (c *chain) skipAYear(renew func()) {
	skip := func(days int) {
		c.Node.Stop()
		time.Sleep(time.Duration(days) * simtest.Day)
		c.Node.Start()
		time.Sleep(election)
	}
	for _, m := range c.Machines {
		m.Off()
	}
	skip(360)
	renew()
	c.replaceCredential("notify", c.notifyCredential())
	skip(7)
	for _, m := range c.Machines {
		m.On()
	}
}

func (c *chain) replaceCredential(name, file string) {
	require.NoError(c.T, os.Remove(file))
	c.person("operator", "renew", name, "--out", file)
}

// inbox is a mail server that keeps the paragraphs of all mails.
type inbox struct {
	mu      sync.Mutex
	notices []string
}

func (b *inbox) NewSession(*smtp.Conn) (smtp.Session, error) { return b, nil }
func (*inbox) Mail(string, *smtp.MailOptions) error          { return nil }
func (*inbox) Rcpt(string, *smtp.RcptOptions) error          { return nil }
func (*inbox) Reset()                                        {}
func (*inbox) Logout() error                                 { return nil }

func (b *inbox) Data(r io.Reader) error {
	message, err := mail.ReadMessage(r)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(quotedprintable.NewReader(message.Body))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.notices = append(b.notices, strings.Split(string(body), "\r\n\r\n")...)
	return err
}
