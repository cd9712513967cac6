package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/fleet"
	"redflag/internal/base/telemetry"
	"redflag/internal/notify"
)

const notifyLong = `Send notifications by mail, to Alertmanager, or to a command such as a webhook call.

This polls the cluster from any machine; the credential of a viewer is enough. It starts with
the events that are unresolved, and after a restart continues where it stopped. An event is
sent when it opens, when it affects more agents, and when it is resolved. A destination that is
down gets its events later, in order. If it refuses one event and accepts others, later events
are still sent, the refused one is tried again, and the destination gets the event
events_refused.

An open critical event is repeated weekly until you acknowledge it, and a summary is mailed each
month. If this command stops or fails for 26 hours, redflag health and an event say so.

A second notifier with the same --mail and --severity can stand by on another computer. Give each
the name of the other's credential, in --standby and in --standby-for. The standby then mails only
what the first has not mailed within five minutes. redflag patches setup prepares both.

Mail goes to the server of --smtp, or else to sendmail. smtp:// needs STARTTLS (port 587), smtps://
is TLS (port 465), and smtp+insecure:// is for a relay without TLS or password (port 25). Put
USER:PASSWORD@ before the host, in the configuration file or in REDFLAG_SMTP.

The command of --exec runs once for each event. It gets the event as JSON on its standard input,
and in REDFLAG_EVENT_ID, _KIND, _SEVERITY, _STATE, _SUMMARY and _ADVICE. It must exit with 0
within a minute, or it gets the same event again.

To run this as a service, write the flags to /etc/redflag/notify.yaml and enable
redflag-notify.service: see docs/operations/events.md.`

// notifyFlags are the flags of notify that name destinations.
type notifyFlags struct {
	mail, alertmanagers, commands []string
	from, sendmail, smtp          string
}

func newNotifyCommand() *cobra.Command {
	var to notifyFlags
	var cfg notify.Config
	var once, test bool
	var standby, standbyFor string
	cmd := &cobra.Command{
		Use:   "notify",
		Short: "Send events by mail, to Alertmanager or to a webhook",
		Long:  notifyLong,
		Example: `  redflag notify --mail ops@example.org --mail-from redflag@example.org --smtp smtp://mail.example.org --test
  redflag notify --alertmanager http://127.0.0.1:9093 --severity warning
  redflag notify --once --exec 'jq "{text: ([.state, .summary] | join(\": \"))}" | curl -fsS --json @- "$CHAT_WEBHOOK"'`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Destinations, err = to.destinations(cmd); err != nil {
				return err
			}
			if standby != "" && standbyFor != "" {
				return cli.Usagef("a notifier cannot both have a standby and be one\n  next: leave out --standby or --standby-for")
			}
			cfg.Partner = cmp.Or(standby, standbyFor)
			cfg.Standby = standbyFor != ""
			if cfg.Partner != "" && len(to.mail) == 0 {
				return cli.Usagef("only mail is shared with a standby\n  next: add --mail ADDRESS")
			}
			cfg.Connect = func() (*api.Client, error) { return reconnect(cmd) }
			cfg.Logger = telemetry.NewLogger("notify", cmd.ErrOrStderr(), false)
			if once { // cron mails all output
				cfg.Logger = hclog.NewNullLogger()
			}
			if !test {
				return runNotify(cmd, cfg, once)
			}
			if err = notify.Test(cmd.Context(), cfg); err == nil {
				_, err = fmt.Fprintln(cmd.OutOrStdout(), "every destination has accepted a test event")
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&to.mail, "mail", nil, "mail address to notify; events that are found at the same time are sent in one mail; may be repeated")
	f.StringVar(&to.from, "mail-from", "", "sender of the mails (default: the user of --smtp, or chosen by the sendmail program)")
	f.StringVar(&to.smtp, "smtp", "", "URL of the mail server to use instead of sendmail; the URL may contain a user and a password")
	f.StringVar(&to.sendmail, "sendmail", "/usr/sbin/sendmail", "program that sends the mails, with its options")
	f.StringSliceVar(&to.alertmanagers, "alertmanager", nil, "URL of an Alertmanager, which may contain a user and a password; repeat the flag for each member of an Alertmanager cluster")
	f.StringArrayVar(&to.commands, "exec", nil, "shell command to run for each event; may be repeated")
	fleet.AddSeverityFlag(cmd, &cfg.Severity)
	f.DurationVar(&cfg.Interval, "interval", 30*time.Second, "time between two polls")
	f.DurationVar(&cfg.UnreachableAfter, "unreachable-after", 5*time.Minute, "how long polls may fail before the failure is reported as a critical event; 0 for never")
	f.StringVar(&cfg.Dir, "state-dir", filepath.Join(cli.ConfigDir(), "notify"), "directory that records which events have been sent; use a separate directory for each cluster")
	f.StringVar(&standby, "standby", "", "name of the credential of a notifier that stands by for this one; what it has mailed while this one was off is not mailed again")
	f.StringVar(&standbyFor, "standby-for", "", "name of the credential of the first notifier; mail only what it has not mailed within five minutes, and no summary")
	f.BoolVar(&once, "once", false, "poll once and exit, for cron; prints only errors")
	f.BoolVar(&test, "test", false, "send a test event to each destination and exit")
	cli.AddClientFlags(cmd)
	cmd.AddCommand(newStandbyService())
	return cmd
}

func (f *notifyFlags) destinations(cmd *cobra.Command) (all []notify.Destination, err error) {
	if f.smtp != "" && len(f.mail) == 0 {
		return nil, cli.WrongUsage(errors.New("--smtp needs a recipient: add --mail ADDRESS"))
	}
	if len(f.mail) > 0 {
		m, err := f.newMail(cmd)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	for _, address := range f.alertmanagers {
		a, err := notify.NewAlertmanager(address)
		if err != nil {
			return nil, err
		}
		all = append(all, a)
	}
	for _, command := range f.commands {
		if strings.TrimSpace(command) == "" {
			return nil, cli.WrongUsage(errors.New("--exec is empty: it needs a command to run for each event"))
		}
		all = append(all, notify.Command(command))
	}
	return all, nil
}

func (f *notifyFlags) newMail(cmd *cobra.Command) (*notify.Mail, error) {
	if f.smtp != "" {
		return notify.NewSMTP(cli.Sockets(cmd), f.smtp, f.from, f.mail)
	}
	return notify.NewMail(f.sendmail, f.from, f.mail)
}

func runNotify(cmd *cobra.Command, cfg notify.Config, once bool) error {
	n, err := notify.Open(cfg)
	if err != nil {
		return err
	}
	if once {
		return errors.Join(n.Poll(cmd.Context()), n.Close())
	}
	if _, err = cli.Connect(cmd); err == nil { // a missing credential is a mistake, not an outage
		err = n.Run(cmd.Context())
	}
	return errors.Join(err, n.Close())
}

// reconnect is cli.Connect for each poll of a long-running command. It refreshes the list of nodes at once,
// whereas other commands do so when they end.
func reconnect(cmd *cobra.Command) (*api.Client, error) {
	client, err := cli.Connect(cmd)
	if err == nil && cmd.PostRun != nil {
		cmd.PostRun(cmd, nil)
	}
	return client, err
}
