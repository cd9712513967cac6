package patches

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/internal/wire/protocol"
	"redflag/policy"
	"redflag/publish/ceremony"
)

// patchHours are the hours of a patch day for which the operator names none.
const patchHours = "06:00-09:00"

// The patch days that the setup offers. With the monthly one, a metered link carries only the last of a month's versions.
const (
	weeklyDay  = "tuesday"
	monthlyDay = "second tuesday"
)

// defaultSoak is how long the canary is watched unless the operator says otherwise.
const defaultSoak = 30 * time.Minute

// policyStep writes the policy, and gives its timer a key and a credential.
type policyStep struct {
	given  string
	when   api.Window
	soak   time.Duration
	values map[string]any // to write; all else in an existing policy stays
	keys   *ceremony.Keys

	offers   []*offeredPolicy // all policies of the timer
	reported []*shownPolicy
}

func (p *policyStep) flags(f *pflag.FlagSet) {
	f.StringVar(&p.given, "when", "", "the patch day (default: every "+weeklyDay+", or with metered sites the "+monthlyDay+" of the month, "+patchHours+" in your time zone)")
	f.DurationVar(&p.soak, "soak", defaultSoak, "how long the canary must stay healthy before the other machines get the updates")
}

func (p *policyStep) ask(ctx context.Context, s *setup) error {
	var err error
	if s.stage.local {
		keys.WarnOnNodeHost(s.cmd)
	}
	p.keys, err = keys.Ceremony(s.cmd)
	if err != nil {
		return err
	}
	if err := s.stage.checkCluster(p.keys.Repo); err != nil {
		return err
	}
	if err := p.findPolicies(ctx, s); err != nil {
		return err
	}
	if err := s.checkDefaultPlan(ctx); err != nil {
		return err
	}
	return p.askPatchDay(ctx, s)
}

// checkDefaultPlan refuses to write a new policy while the cluster would send its sets to all machines at once.
func (s *setup) checkDefaultPlan(ctx context.Context) error {
	if len(s.policy.values) > 0 {
		return nil
	}
	var status api.TrustStatus
	if err := s.get(ctx, "/v1/trust", &status); err != nil || status.Level > protocol.Floor {
		return err
	}
	return api.Errorf(api.CodeConflict, "the canaries of a new policy go first only once all nodes have this version of RedFlag").
		WithHint("upgrade them, and repeat the setup; redflag nodes lists their versions")
}

func (p *policyStep) askPatchDay(ctx context.Context, s *setup) error {
	current := s.policy.values
	p.values = map[string]any{}
	if len(current) == 0 {
		p.values["security"] = true
	}
	if len(current) == 0 || s.cmd.Flags().Changed("soak") {
		p.values["soak"] = api.Duration(p.soak).String()
	}
	intro := "On patch day the updates are chosen, and the canary installs them. The other machines install them in their next maintenance window."
	day := weeklyDay
	if s.metered && current.text("when") == "" {
		day = monthlyDay
		intro += " The default is once a month, to save data at your metered sites; with " + weeklyDay + "s, fixes arrive weeks sooner."
	}
	written := current.text("when")
	staysUTC, err := s.staysUTC(ctx, written)
	if err != nil {
		return err
	}
	zone := s.zone
	if staysUTC {
		zone = "UTC"
	}
	fallback := cmp.Or(policy.WhenWithZone(written, zone), day+" "+patchHours+" "+s.zone)
	return s.ask(ctx, question{
		intro: intro,
		text:  "Patch day, such as 2nd tuesday or fridays?", flag: "when", given: p.given, fallback: fallback,
		take: func(answer string) (err error) {
			if answer != fallback {
				answer, err = completeWindows(answer, patchHours, s.zone)
				if err != nil {
					return err
				}
			}
			if policy.WhenWithZone(answer, "UTC") != answer {
				return s.noZone
			}
			p.values["when"] = answer
			if staysUTC && answer == fallback {
				p.values["when"] = written
			}
			if p.when, err = policy.ParseWhen(answer); err != nil {
				return err
			}
			s.echoWindows(answer)
			return nil
		},
	})
}

// staysUTC reports whether the patch day in the policy's file names no zone, and is in force.
func (s *setup) staysUTC(ctx context.Context, when string) (bool, error) {
	if policy.WhenWithZone(when, "UTC") == when {
		return false, nil
	}
	return policy.InForce(ctx, s.client, s.policy.name())
}

// findPolicies finds what is in force, and shows it.
func (p *policyStep) findPolicies(ctx context.Context, s *setup) error {
	local, err := s.stage.localOffers()
	if err != nil {
		return err
	}
	p.reported, err = s.reportedPolicies(ctx, p.keys.Repo)
	if err != nil {
		return err
	}
	p.offers = offersOf(local, p.reported)
	s.showOffers(p.offers, p.reported)
	s.policy = patchDayOf(p.offers)
	if s.policy == nil {
		s.policy = &offeredPolicy{file: stagedPolicy}
		p.offers = append(p.offers, s.policy)
	}
	return nil
}

// write stages the policies. One that no answer changes stays as it is, to the byte.
func (p *policyStep) write(s *setup) error {
	if err := s.stage.writeOffers(p.offers); err != nil {
		return err
	}
	maps.DeleteFunc(p.values, func(key string, value any) bool { return value == s.policy.values.text(key) })
	if len(p.values) == 0 {
		return nil
	}
	return s.stage.writeConfig(s.policy.staged(), p.values)
}

// overdueAfter returns how long an update may be missing: it can just miss a patch day, and then waits for a window.
// Without windows, or with a daily one, that is 10 days, or 40 for a monthly patch day.
func overdueAfter(when api.Window, windows string) time.Duration {
	days := 10
	if when.Week != 0 {
		days = 40
	}
	all, _ := api.ParseWindows(windows) // the cluster or the question has checked them
	return time.Duration(days+longestClosed(all)) * cli.Day
}

// longestClosed returns the largest number of days in a row on which none of some repeated windows opens.
func longestClosed(windows []api.Window) (longest int) {
	const fiveWeeks = 35
	var weekdays []int
	for _, w := range windows {
		switch {
		case w.Week != 0:
			longest = fiveWeeks - 1
		case w.Date == "":
			weekdays = append(weekdays, w.Days...)
		}
	}
	if len(weekdays) == 0 {
		return longest
	}
	slices.Sort(weekdays)
	longest, before := 0, weekdays[len(weekdays)-1]-7
	for _, day := range weekdays {
		longest, before = max(longest, day-before-1), day
	}
	return longest
}

// setOverdue makes the alarm about missing updates follow the answers, unless the operator has set a limit of their own.
func (p *policyStep) setOverdue(ctx context.Context, s *setup) error {
	want := overdueAfter(p.when, s.windows)
	if stored := s.setting(clusterLayer, api.SettingSecurityAfter); stored != "" {
		limit, _ := api.ParseDuration(stored) // the cluster has checked it
		before, err := policy.ParseWhen(s.policy.values.text("when"))
		usual := overdueAfter(before, s.setting(clusterLayer, api.SettingWindows))
		isSetups := err == nil && (limit == usual || limit == overdueAfter(before, ""))
		if !isSetups || want == usual {
			return nil
		}
	}
	return s.set(ctx, clusterLayer, api.SettingSecurityAfter, fmt.Sprintf("%dd", want/cli.Day))
}

func (p *policyStep) apply(ctx context.Context, s *setup) (err error) {
	if err := p.setOverdue(ctx, s); err != nil { // first, while a repeated setup would still find the earlier patch day
		return err
	}
	if err := p.write(s); err != nil {
		return err
	}
	if err := s.ensureTimerKey(ctx, p.keys); err != nil {
		return err
	}
	if err := s.ensureCredential(ctx, stagedTimerCredential, timerName, api.OperatorRuns); err != nil {
		return err
	}
	s.oldTimer, err = s.findOldTimer(s.policy.name(), p.offers, p.reported)
	return err
}
