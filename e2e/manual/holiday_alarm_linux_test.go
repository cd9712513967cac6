package manual

import (
	"encoding/json"
	"io"
	"mime/quotedprintable"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestAlarmOutlivesTheLaptop follows the tutorial on a moved calendar, with the real units and a mail server.
func TestAlarmOutlivesTheLaptop(t *testing.T) {
	if os.Getenv("REDFLAG_MANUAL") == "" {
		t.Skip("make test-manual runs this test, with REDFLAG_TESTS=release")
	}
	tier.Release(t, "builds redflag with a calendar, and restarts a fleet on many dates")
	const day = 24 * time.Hour
	const noEvents = `^\[\]`
	year := time.Now().Year() + 2
	f := newAlarmFleet(t, time.Date(year, time.January, 29, 10, 0, 0, 0, time.UTC))
	require.Len(t, f.newMails(), 2, "one test mail from each computer")

	t.Log("an ordinary month")
	f.other.run("systemctl stop redflag-agent")
	f.awaitEvent("till-2 is silent")
	require.Len(t, f.newMails(), 1)
	f.other.run("systemctl start redflag-agent")
	f.server.await(f.events, noEvents)
	f.requireMails("resolved: till-2 is silent")
	f.workUntil(patchDayOf(year, time.February))
	f.requireMails("monthly summary")

	t.Log("a weekend")
	f.laptopOff = true
	f.skip(3 * day)
	f.requireMails()
	f.laptopOff = false
	f.skip(time.Hour)
	f.requireMails()

	t.Log("three weeks across a patch day")
	missed := patchDayOf(year, time.March)
	f.workUntil(missed.Add(-6 * day))
	f.requireMails("monthly summary")
	f.laptopOff = true
	f.skip(5 * day)
	f.awaitEvent("you is off")
	f.requireMails("critical: you is off .* switch on you")
	f.skipTo(missed.Add(7 * time.Hour))
	f.awaitEvent("has not run for its date")
	f.requireMails("critical: .* policy monthly has not run for its date " + missed.Format(time.DateOnly) + ".* next: +switch on the computer that runs the policy")
	for range 2 {
		f.skip(7*day + time.Hour)
		f.requireMails("reminder: weekly")
	}
	f.laptopOff = false
	f.skip(time.Hour)
	f.you.run("sudo systemctl start redflag-patches")
	f.server.await(f.events, noEvents)
	f.deliver()
	require.NotRegexp(t, "critical:|warning:", strings.Join(f.newMails(), "\n"), "the laptop mails only that all is resolved")

	t.Log("the server dies")
	f.server.run("systemctl stop redflag-standby redflag-node")
	f.serverOff = true
	f.you.await("sudo sh -c 'cat /var/lib/redflag-notify/*.json'", "failing_since")
	f.skip(10 * time.Minute)
	f.source.await("cat mails", "cannot be read")
	mails := f.newMails()
	require.Len(t, mails, 1)
	require.Regexp(t, "critical: the events of the cluster cannot be read.* start the nodes", mails[0])
}

// patchDayOf returns a time shortly after the start of the setup's patch day.
func patchDayOf(year int, month time.Month) time.Time {
	at := time.Date(year, month, 8, 6, 10, 0, 0, time.UTC)
	for at.Weekday() != time.Tuesday {
		at = at.AddDate(0, 0, 1)
	}
	return at
}

// alarmFleet is the fleet of the tutorial on a calendar.
type alarmFleet struct {
	shop
	t                    *testing.T
	you                  *machine
	calendar             *harness.Calendar
	ahead                time.Duration // of the real clock
	laptopOff, serverOff bool
	events               string // the command that lists the unresolved events on the server
	mailsRead            int
}

func newAlarmFleet(t *testing.T, today time.Time) *alarmFleet {
	t.Helper()
	f := &alarmFleet{t: t, calendar: harness.NewCalendar(t), ahead: time.Until(today)}
	f.calendar.Jump(today)
	r := newReader(t, newManual(t))
	r.deb = withBinary(t, r.deb, f.calendar.Binary)
	f.shop = newShop(r)
	f.you = f.laptop(r)
	for _, m := range []*machine{f.server, f.you} { // or each date would take minutes
		m.run("sudo mkdir -p /etc/systemd/system/redflag-{notify,standby}.service.d")
		m.run(`printf '[Service]\nEnvironment=REDFLAG_INTERVAL=1s\n' | sudo tee /etc/systemd/system/redflag-{notify,standby}.service.d/often.conf`)
	}
	f.you.run("export REDFLAG_PASSPHRASE=" + passphrase)
	p := r.open(tutorial).with("ssh -t", "ssh").skipTo("apt install")
	p.before("install-service", f.you)
	startNode := p.take()
	f.you.run(startNode + " | " + p.take())
	f.you.run("redflag settings set poll.idle=5s poll.pending=1s")
	for _, till := range []*machine{f.canary, f.other} { // curl has the real clock, and would refuse the node's certificate
		till.fetch("dist", r.deb)
		till.run("dpkg --install dist/*.deb")
	}
	enrol := p.take()
	f.you.run(enrol + "\n" + strings.Replace(enrol, "till-1", "till-2", 1))
	printed := f.you.run("redflag patches setup --yes --sources deb.example.org," + f.source.ip +
		" --soak 1s --window 'daily 00:00-24:00' --when 'second tuesday 06:00-09:00 UTC' --mail you@example.org --smtp " + mailRelay)
	f.you.run(regexp.MustCompile(`scp .*`).FindString(printed))
	f.server.run("test ! -e standby.json; test $(ps -o uid= -p $(systemctl show --value -p MainPID redflag-standby)) = $(id -u redflag-standby)")
	requireNoKeys(f.server, f.you)
	f.other.await("dpkg-query --show openssl", fixed)
	f.you.await("redflag status", "(?s)All is well.*sent from 2 places")
	f.events = "redflag events --json --severity warning --credential /etc/redflag/standby.json"
	return f
}

// withBinary returns a copy of a package with another program.
func withBinary(t *testing.T, deb, binary string) string {
	t.Helper()
	dir := t.TempDir()
	repacked := filepath.Join(dir, filepath.Base(deb))
	const script = `dpkg-deb -R "$0" "$2/root"; cp "$1" "$2/root/usr/bin/redflag"; dpkg-deb -Znone --root-owner-group -b "$2/root" "$3"`
	output, err := exec.CommandContext(t.Context(), "sh", "-ec", script, deb, binary, dir, repacked).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return repacked
}

func (f *alarmFleet) skip(d time.Duration) { f.skipTo(time.Now().Add(f.ahead + d)) }

// workUntil runs the timer on the way to a time, often enough that the cluster does not miss it.
func (f *alarmFleet) workUntil(end time.Time) {
	const step = 6 * 24 * time.Hour
	for at := time.Now().Add(f.ahead + step); at.Before(end); at = at.Add(step) {
		f.skipTo(at)
		f.you.run("sudo systemctl start redflag-patches")
	}
	f.skipTo(end)
	f.you.run("sudo systemctl start redflag-patches")
}

// skipTo stops all processes, and starts those of the computers that are on at a later time.
func (f *alarmFleet) skipTo(at time.Time) {
	f.t.Log("it is", at.Format(time.DateTime))
	f.you.run("sudo systemctl stop redflag-notify redflag-patches.timer redflag-patches")
	f.server.run("systemctl stop redflag-standby redflag-node")
	for _, till := range []*machine{f.canary, f.other} {
		till.run("systemctl stop redflag-agent")
	}
	skipsDays := time.Until(at)-f.ahead > 24*time.Hour
	f.calendar.Jump(at)
	f.ahead = time.Until(at)
	if !f.serverOff {
		f.server.run("systemctl reset-failed; systemctl start redflag-node")
		f.server.await(f.events, `^\[`)
		f.server.run("systemctl start redflag-standby")
	}
	for _, till := range []*machine{f.canary, f.other} {
		till.run("systemctl start redflag-agent")
	}
	if skipsDays { // machines scan daily by themselves, but not within the seconds that a date lasts here
		f.you.run("redflag patches scan")
	}
	if !f.laptopOff {
		f.you.run("sudo systemctl start redflag-notify")
	}
}

// awaitEvent waits until an event is open and a notifier has seen it.
func (f *alarmFleet) awaitEvent(summary string) {
	f.server.await(f.events, summary)
	f.awaitNotifiers(`"news_since"`)
}

// awaitNotifiers waits until the standby has dealt with the newest event, or its record matches a pattern.
func (f *alarmFleet) awaitNotifiers(orPattern string) {
	var all []api.FleetEvent
	require.NoError(f.t, json.Unmarshal([]byte(f.server.run(f.events+" --all")), &all))
	var newest uint64
	for _, e := range all {
		newest = max(newest, e.Seq)
	}
	const record = "/var/lib/redflag-standby/*.json"
	isDone := `test $(sed -n 's/^  "seq": \([0-9]*\).*/\1/p' ` + record + ") -lt " + strconv.FormatUint(newest, 10) + " || echo caught up"
	if !f.laptopOff {
		orPattern = "^caught up"
	}
	f.server.await("cat "+record+"; echo; "+isDone, "^caught up|"+orPattern)
}

// deliver lets more time pass than a standby waits.
func (f *alarmFleet) deliver() {
	f.awaitPolls()
	f.awaitNotifiers(`"news_since"`)
	f.skip(10 * time.Minute)
	f.awaitPolls()
	f.awaitNotifiers("^caught up")
}

// awaitPolls has each notifier that runs finish a poll, because a service does not show when it has.
func (f *alarmFleet) awaitPolls() {
	f.server.run("systemctl stop redflag-standby")
	if !f.laptopOff {
		f.you.run("sudo systemctl stop redflag-notify")
		f.you.run(onceAs("daemon", "redflag-notify") + "; sudo systemctl start redflag-notify")
	}
	f.server.run(onceAs("redflag-standby", "redflag-standby") + "; systemctl start redflag-standby")
}

// onceAs returns the command of a unit for one poll.
func onceAs(user, unit string) string {
	return "sudo runuser -u " + user + " -- $(sudo systemctl cat " + unit + " | sed -n s/^ExecStart=//p) --once"
}

// requireMails requires that exactly one new mail matches each pattern, and that there are no others.
func (f *alarmFleet) requireMails(patterns ...string) {
	f.t.Helper()
	f.deliver()
	mails := f.newMails()
	require.Len(f.t, mails, len(patterns), strings.Join(mails, "\n"))
	for _, pattern := range patterns {
		require.True(f.t, slices.ContainsFunc(mails, regexp.MustCompile(pattern).MatchString), "%q in %q", pattern, mails)
	}
}

// newMails returns the bodies of the mails since the last call, each as one line.
func (f *alarmFleet) newMails() (bodies []string) {
	all := strings.Split(f.source.run("cat mails"), "Message-ID:")[1:]
	for _, text := range all[f.mailsRead:] {
		message, err := mail.ReadMessage(strings.NewReader("Message-ID:" + text))
		require.NoError(f.t, err)
		body, _ := io.ReadAll(quotedprintable.NewReader(message.Body)) // the server's headers of the next mail follow
		bodies = append(bodies, strings.Join(strings.Fields(string(body)), " "))
	}
	f.mailsRead = len(all)
	return bodies
}
