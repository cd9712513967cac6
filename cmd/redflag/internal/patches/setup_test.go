package patches

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/policy"
	"redflag/trust"
	"redflag/trust/signing"
)

// testSetup returns a setup that reads typed, and a function that returns the changes which it has sent.
func testSetup(t *testing.T, typed string) (s *setup, sent func() string) {
	t.Helper()
	changes := make(chan string, 100)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			body, _ := io.ReadAll(r.Body)
			changes <- r.URL.Path + " " + string(body)
		}
		answer := "{}"
		if r.URL.Path == "/v1/mirror/origins" {
			answer = `[{"host":"10.0.0.7"},{"host":"127.0.0.1:8080"}]`
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, answer)
	}))
	t.Cleanup(node.Close)
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetIn(strings.NewReader(typed))
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	s = &setup{
		dialogue: &dialogue{cmd: cmd}, zone: "Europe/Berlin", stage: newStage(t.TempDir()),
		client: &api.Client{Servers: []string{node.URL}, HTTP: node.Client()},
		agents: []api.Agent{
			{ID: "off"},
			{ID: "locked", Presence: &api.Presence{LastPoll: time.Now(), Readiness: &api.Readiness{MayNotPatch: true}}},
			{ID: "eu1-host", Presence: &api.Presence{LastPoll: time.Now(), Node: "eu1"}},
			{ID: "till", Labels: map[string]string{"site": "ship"}, Presence: &api.Presence{LastPoll: time.Now()}},
		},
	}
	require.NoError(t, s.stage.open(t.Context(), cmd))
	return s, func() string {
		var all bytes.Buffer
		for len(changes) > 0 {
			all.WriteString(<-changes)
		}
		return all.String()
	}
}

func clusterSteps() []setupStep {
	return []setupStep{&sourcesStep{}, &canaryStep{}, &windowStep{}, &meteredStep{}}
}

func TestSetupAppliesAnswersAndDefaults(t *testing.T) {
	s, sent := testSetup(t, "yes\nTill.example.org\nsat 01:00-03:00\nship = 2 GB a month\n")
	require.NoError(t, s.run(t.Context(), clusterSteps()))
	changes := sent()
	for _, want := range []string{`"10.0.0.7"`, "/v1/agents/till/labels", "00:00-24:00", "sat 01:00-03:00 Europe/Berlin", "site=ship"} {
		require.Contains(t, changes, want)
	}
}

func TestSetupChangesNothingAfterABadAnswer(t *testing.T) {
	for typed, want := range map[string]string{
		"":                           "the answer with --sources",
		"none\n":                     "need a repository",
		"\ntil\n":                    "there is no machine til",
		"\nlocked\n":                 "may not patch",
		"\n\nsometimes\n":            "not understood",
		"\n\n\nship=2\n":             "not a data cap",
		"\n\n\nship=0\n":             "not a data cap",
		"\n\n\n\nme\n":               "not a mail address",
		"\n\n\n\nme@example.org\n\n": "address of a mail server",
	} {
		s, sent := testSetup(t, typed)
		require.ErrorContains(t, s.run(t.Context(), append(clusterSteps(), &mailStep{})), want)
		require.Empty(t, sent())
	}
}

func TestSetupRemovesADataCap(t *testing.T) {
	s, sent := testSetup(t, "ship=unlimited\n")
	require.NoError(t, s.run(t.Context(), []setupStep{&meteredStep{}}))
	require.Contains(t, sent(), `"site.monthly_limit":"0B"`)
}

func TestRepeatedSetupKeepsWhatIsSet(t *testing.T) {
	s, sent := testSetup(t, "")
	s.yes = true
	s.agents[0].Labels = map[string]string{api.CanaryLabel: api.CanaryRing}
	s.settings.Layers = []api.SettingValue{
		{Layer: clusterLayer, Key: api.SettingWindows, Value: "sun 01:00-02:00"},
		{Layer: labelLayer(api.CanaryLabel, api.CanaryRing), Key: api.SettingWindows, Value: "mon 09:00-17:00"},
	}
	require.NoError(t, s.run(t.Context(), clusterSteps()[1:]))
	require.Empty(t, sent())
}

func TestOnlyANamedCanaryLosesItsWindow(t *testing.T) {
	const allDay = "00:00-24:00"
	run := func(typed string, prepare func(*setup)) (string, error) {
		s, sent := testSetup(t, typed)
		s.yes = typed == ""
		prepare(s)
		err := s.run(t.Context(), []setupStep{&canaryStep{}})
		return sent(), err
	}
	for typed, opens := range map[string]bool{"": false, "\n": false, "yes\n": false, "till\n": true} {
		changes, err := run(typed, func(*setup) {})
		require.NoError(t, err)
		require.Contains(t, changes, "/v1/agents/till/labels")
		require.Equal(t, opens, strings.Contains(changes, allDay), typed)
	}

	changes, err := run("", func(s *setup) { s.agents[3].Labels[api.CanaryLabel] = api.CanaryRing })
	require.NoError(t, err)
	require.Empty(t, changes, "a second setup does not take the label of the first for a choice")

	changes, err = run("", func(s *setup) {
		s.settings.Layers = []api.SettingValue{{Layer: labelLayer(api.CanaryLabel, api.CanaryRing), Key: api.SettingWindows, Value: "daily " + allDay}}
	})
	require.ErrorContains(t, err, "needs a canary", "no machine inherits the window of a canary that is gone")
	require.Empty(t, changes)
}

func TestUnattendedSetupOpensNoPrivateAddress(t *testing.T) {
	s, _ := testSetup(t, "")
	s.yes = true
	hosts, err := new(sourcesStep).suggest(t.Context(), s)
	require.NoError(t, err)
	require.Empty(t, hosts)
}

func TestInterruptEndsAQuestion(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := untilInterrupt(ctx, func() (string, error) {
		cancel()
		<-t.Context().Done()
		return "", nil
	})
	require.ErrorIs(t, err, context.Canceled)
}

func TestInterruptedSetupKeepsTheTimersKey(t *testing.T) {
	s, _ := testSetup(t, "")
	first, err := s.stage.pendingKey()
	require.NoError(t, err)
	again, err := s.stage.pendingKey()
	require.NoError(t, err)
	require.Equal(t, first, again)
}

// stageKey leaves a new key in the stage, as a finished setup does.
func stageKey(t *testing.T, st stage) {
	t.Helper()
	_, err := st.pendingKey()
	require.NoError(t, err)
	require.NoError(t, os.Remove(st.path(stagedPendingKey)))
}

func TestSetupTellsARevokedKeyFromItsSuccessor(t *testing.T) {
	s, _ := testSetup(t, "")
	s.stage.local = true
	stageKey(t, s.stage)
	var installed []byte
	var roles []trust.Delegation
	for _, name := range []string{"revoked", "successor"} {
		key, err := signing.NewKey(t.TempDir(), name, signing.Options{})
		require.NoError(t, err)
		text, err := signing.MarshalPublicKey(key.Public)
		require.NoError(t, err)
		installed = append(installed, text...)
		roles = []trust.Delegation{{Role: timerRole, Keys: []string{key.ID}}}
	}
	require.NoError(t, s.stage.write(stagedInstalledKeys, installed))
	held, err := s.stage.heldKeys()
	require.NoError(t, err)
	require.Len(t, held, 3)
	require.False(t, hasRole(roles, held[1]))
	require.True(t, hasRole(roles, held[2]))

	next, err := s.stage.pendingKey()
	require.NoError(t, err)
	require.NotContains(t, held, next)
}

func TestPatchDayGetsHoursAndZone(t *testing.T) {
	for typed, want := range map[string]string{
		"Sunday nights":                       "sunday 22:00-05:00 Asia/Tokyo",
		"early morning on weekdays":           "mon-fri 04:00-06:00 Asia/Tokyo",
		"only late at night":                  "daily 22:00-05:00 Asia/Tokyo",
		"weekends after 20:00":                "weekends 20:00-23:00 Asia/Tokyo",
		"before 6am on weekdays":              "mon-fri 03:00-06:00 Asia/Tokyo",
		"sunday at 9 pm":                      "sunday 21:00-00:00 Asia/Tokyo",
		"sat after midnight":                  "sat 00:00-03:00 Asia/Tokyo",
		"sat and sun between 1am and 4am":     "sat and sun 1am-4am Asia/Tokyo",
		"daily from 22:00 until 04:00":        "daily 22:00-04:00 Asia/Tokyo",
		"tue-thu 19-8":                        "tue-thu 19:00-08:00 Asia/Tokyo",
		"0100-0430 on tue/wed":                "tue,wed 01:00-04:30 Asia/Tokyo",
		"mon through fri, 2 to 5":             "mon-fri 02:00-05:00 Asia/Tokyo",
		"2027-01-04 1-3 Europe/Berlin":        "2027-01-04 01:00-03:00 Europe/Berlin",
		"second tuesday +3 02:00-05:00 local": "second tuesday +3 02:00-05:00 local",
		"every night":                         "daily 22:00-05:00 Asia/Tokyo",
		"on Fridays utc":                      "fridays 06:00-09:00 UTC",
		"the 2nd Tuesday of the month":        "2nd tuesday 06:00-09:00 Asia/Tokyo",
		"first monday":                        "first monday 06:00-09:00 Asia/Tokyo",
		"daily 01:00-02:00":                   "daily 01:00-02:00 Asia/Tokyo",
		"daily 01:00-02:00 UTC":               "daily 01:00-02:00 UTC",
	} {
		got, err := completeWindows(typed, patchHours, "Asia/Tokyo")
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, unclear := range []string{"daily 10-2", "daily 10-2am", "daily 02:00-05:00 Europe/Berln", "whenever"} {
		_, err := completeWindows(unclear, patchHours, "UTC")
		require.ErrorContains(t, err, "not understood", unclear)
	}
}

func TestPatchDayIsWeeklyUnlessASiteIsMetered(t *testing.T) {
	for _, c := range []struct{ typed, whenBefore, limitBefore, when, limit string }{
		{typed: "\n\n", when: "tue", limit: "240h"},
		{typed: "ship=unlimited\n\n", when: "tue", limit: "240h"},
		{typed: "ship=2GB\n\n", when: "second tue", limit: "960h"},
		{typed: "ship=2GB\nfridays\n", when: "fri", limit: "240h"},
		{typed: "\n\n", whenBefore: "first monday 06:00-09:00", limitBefore: "960h", when: "first mon"},
		{typed: "\nfridays\n", whenBefore: "first monday", limitBefore: "960h", when: "fri", limit: "240h"},
		{typed: "\nfridays\n", whenBefore: "first monday", limitBefore: "500h", when: "fri"},
	} {
		s, sent := testSetup(t, c.typed)
		s.policy = &offeredPolicy{values: config{}}
		if c.whenBefore != "" {
			s.policy.values["when"] = c.whenBefore
			s.settings.Layers = []api.SettingValue{{Layer: clusterLayer, Key: api.SettingSecurityAfter, Value: c.limitBefore}}
		}
		p := &policyStep{}
		require.NoError(t, new(meteredStep).ask(t.Context(), s))
		require.NoError(t, p.askPatchDay(t.Context(), s))
		require.Equal(t, c.when+" 06:00-09:00 Europe/Berlin", p.when.String())
		require.NoError(t, p.setOverdue(t.Context(), s))
		if c.limit == "" {
			require.Empty(t, sent())
		} else {
			require.Contains(t, sent(), `"events.security_after":"`+c.limit+`"`)
		}
	}
}

func TestNoUpdateIsOverdueBeforeItsWindow(t *testing.T) {
	for windows, days := range map[string]int{
		"daily 02:00-05:00": 10, "weekends 20:00-23:00": 15, "sun 2am-5am": 16, "mon 2am-5am; thu 2am-5am": 13, "last fri 2am-5am": 44,
	} {
		require.Equal(t, time.Duration(days)*cli.Day, overdueAfter(api.Window{}, windows), windows)
	}
}

func TestPolicyTakesRebootInAnyCase(t *testing.T) {
	s, _ := testSetup(t, "")
	require.NoError(t, s.stage.writeConfig(stagedPolicy, map[string]any{"when": "daily", "reboot": "Always"}))
	p, _, err := parsePolicy(s.stage.path(stagedPolicy), wholePolicy, s.client, io.Discard)
	require.NoError(t, err)
	require.Equal(t, api.RebootAlways, p.Install.Reboot)
}

func TestPolicyRebootsForServicesUnlessItSaysOtherwise(t *testing.T) {
	for text, want := range map[string]bool{
		"":                           true,
		"reboot-for-services: false": false,
		"reboot-for-services: true":  true,
		"reboot-for-services: true\nreboot: never": false,
	} {
		s, _ := testSetup(t, "")
		require.NoError(t, s.stage.write(stagedPolicy, []byte("when: daily\n"+text)))
		p, _, err := parsePolicy(s.stage.path(stagedPolicy), wholePolicy, s.client, io.Discard)
		require.NoError(t, err)
		require.Equal(t, want, p.Approval.RebootForServices, text)
	}
}

func TestRepeatedSetupAsksForTheMailServer(t *testing.T) {
	s, _ := testSetup(t, "\nnone\n")
	var asked bytes.Buffer
	s.cmd.SetErr(&asked)
	require.NoError(t, s.stage.writeConfig(stagedNotify, map[string]any{"mail": "me@example.org", "smtp": "smtp://me:secret@mail.invalid"}))
	require.NoError(t, new(mailStep).ask(t.Context(), s))
	require.Contains(t, asked.String(), "[smtp://me:xxxxx@mail.invalid]")
}

func TestNextOpeningEndsAfterMidnight(t *testing.T) {
	w, err := api.ParseWindow("sun 22:00-05:00 Asia/Tokyo")
	require.NoError(t, err)
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	require.Equal(t, "next from Sun 2027-01-03 22:00 to Mon 2027-01-04 05:00", nextOpening(w, now))
}

func TestBareMailServerKeepsTLS(t *testing.T) {
	want := []url.URL{{Scheme: "smtp", Host: "mail:587"}, {Scheme: "smtps", Host: "mail:465"}, {Scheme: "smtp", Host: "mail:25"}}
	require.Equal(t, want, withTLS(url.URL{Scheme: "smtp", Host: "mail"}))
	require.Equal(t, want[1:2], withTLS(url.URL{Scheme: "smtp", Host: "mail:465"}))

	s, _ := testSetup(t, "yes\n")
	require.False(t, s.agrees(t.Context(), "Try without TLS?"), "no person has typed it")
}

func TestFailedSetupForgetsNoAnswer(t *testing.T) {
	first, _ := testSetup(t, "me@example.org\nme:hunter2@mail.example.org\n")
	again, _ := testSetup(t, "\n\n")
	var asked bytes.Buffer
	again.cmd.SetErr(&asked)
	for _, s := range []*setup{first, again} {
		s.earlier = openAnswers(first.stage.path(stagedAnswers))
		var taken []string
		for _, text := range []string{"Address?", "Server?"} {
			require.NoError(t, s.ask(t.Context(), question{text: text, fallback: none, take: func(answer string) error {
				taken = append(taken, answer)
				return nil
			}}))
		}
		require.Equal(t, []string{"me@example.org", "me:hunter2@mail.example.org"}, taken)
	}
	require.Equal(t, "Address? [me@example.org] Server? [me:xxxxx@mail.example.org] ", asked.String())
}

func TestSetupTakesOnlyVerifiedPoliciesOfOneTimer(t *testing.T) {
	reported := func(name, key string) *shownPolicy {
		text := &policy.Text{File: name + ".yaml", Text: "except: node"}
		return &shownPolicy{PolicyStatus: api.PolicyStatus{Name: name}, Text: text, Verified: key != "", signers: []string{key}}
	}
	all := []*shownPolicy{reported("critical", "a"), reported("elsewhere", "b"), reported("forged", ""), reported("monthly", "a")}
	require.Equal(t, []string{"critical", "monthly"}, cli.NamesOf(offersOf(nil, all), (*offeredPolicy).name))

	own, err := newOffer(stagedPolicy, "except: own", "")
	require.NoError(t, err)
	require.Equal(t, []*offeredPolicy{own}, offersOf([]*offeredPolicy{own}, all), "a local file wins")
}
