package patches

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// recentPoll is the age of a poll up to which a machine is suggested as the canary.
const recentPoll = 10 * time.Minute

// anyCanary is the answer that leaves the choice to the setup.
const anyCanary = "auto"

// canaryStep chooses the machines that get updates first. Only a person who names them lets them change at any time of day.
type canaryStep struct {
	given, chosen []string
	named         bool
}

func (c *canaryStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&c.given, "canary", nil, "machines that get updates first, and may reboot at any time (default: the machines with the label ring=canary, or else one that is online; these keep their maintenance window)")
}

func (c *canaryStep) ask(ctx context.Context, s *setup) error {
	suggested := defaultCanaries(s.agents)
	hasOwnWindow := s.setting(labelLayer(api.CanaryLabel, api.CanaryRing), api.SettingWindows) != ""
	intro := "A machine that you name, such as " + s.agents[0].ID + ", may install and reboot at any time."
	fallback := none
	switch {
	case hasOwnWindow && !slices.ContainsFunc(s.agents, func(a api.Agent) bool { return isCanary(&a) }):
		suggested = nil // with the label, a machine would get the window of earlier canaries
	case hasOwnWindow:
		fallback = answerOf(suggested)
	case len(suggested) > 0:
		fallback = anyCanary
		intro += " With " + anyCanary + ", the setup takes " + someOf(suggested) + ", and the maintenance window applies."
	}
	return s.ask(ctx, question{
		intro: intro, text: "Which machine is the canary, and gets updates first?",
		flag: "canary", given: strings.Join(c.given, ","), fallback: fallback,
		take: func(answer string) error {
			c.chosen, c.named = suggested, !isOneOf(answer, anyCanary)
			if c.named {
				c.chosen = itemsOf(answer)
			}
			for i, name := range c.chosen {
				c.chosen[i] = s.machineID(name)
			}
			s.canaryWaits = !c.named && !hasOwnWindow
			return checkCanaries(c.chosen, s.agents)
		},
	})
}

// machineID returns the ID of a machine that is named in any case or with its domain, or else the name.
func (s *setup) machineID(name string) string {
	lower := strings.ToLower(name)
	host, _, _ := strings.Cut(lower, ".")
	for _, id := range []string{name, lower, host} {
		if slices.ContainsFunc(s.agents, func(a api.Agent) bool { return a.ID == id }) {
			return id
		}
	}
	return name
}

func isCanary(a *api.Agent) bool { return a.Labels[api.CanaryLabel] == api.CanaryRing }

func mayNotPatch(a *api.Agent) bool {
	return a.Presence != nil && a.Presence.Readiness != nil && a.Presence.Readiness.MayNotPatch
}

func defaultCanaries(agents []api.Agent) (ids []string) {
	for _, a := range agents {
		if isCanary(&a) {
			ids = append(ids, a.ID)
		}
	}
	if len(ids) > 0 {
		return ids
	}
	for _, a := range agents {
		online := a.Presence != nil && time.Since(a.Presence.LastPoll) < recentPoll
		isServer := a.Presence != nil && a.ID == a.Presence.Node+"-host" // its restart would take the node away
		isFree := a.Labels[api.CanaryLabel] == "" && !isServer
		if online && !mayNotPatch(&a) && isFree {
			return []string{a.ID}
		}
	}
	return nil
}

func checkCanaries(ids []string, agents []api.Agent) error {
	const hint = "name a machine that redflag agents lists, in a script with --canary"
	if len(ids) == 0 {
		return api.Errorf(api.CodeInvalid, "the policy needs a canary, a machine that gets updates first").WithHint(hint)
	}
	for _, id := range ids {
		i := slices.IndexFunc(agents, func(a api.Agent) bool { return a.ID == id })
		if i < 0 {
			known := cli.NamesOf(agents, func(a api.Agent) string { return a.ID })
			return api.Errorf(api.CodeNotFound, "there is no machine %s%s", id, cli.DidYouMean(id, "", known)).WithHint(hint)
		}
		if mayNotPatch(&agents[i]) {
			return api.Errorf(api.CodeConflict, "%s may not patch, so it cannot be the canary: its agent has no permission to change the system", id).WithHint("choose another canary, or enrol this machine again with --system --allow-reboot")
		}
	}
	return nil
}

func (c *canaryStep) apply(ctx context.Context, s *setup) error {
	for _, a := range s.agents {
		chosen := slices.Contains(c.chosen, a.ID)
		if chosen == isCanary(&a) {
			continue
		}
		change := api.LabelRequest{Remove: []string{api.CanaryLabel}}
		result := "no longer has"
		if chosen {
			change = api.LabelRequest{Set: map[string]string{api.CanaryLabel: api.CanaryRing}}
			result = "now has"
		}
		if err := s.label(ctx, a.ID, change); err != nil {
			return err
		}
		s.sayf("%s %s the label %s=%s", a.ID, result, api.CanaryLabel, api.CanaryRing)
	}
	if c.named {
		return s.setIfUnset(ctx, labelLayer(api.CanaryLabel, api.CanaryRing), api.SettingWindows, "daily 00:00-24:00")
	}
	if s.canaryWaits {
		s.sayf("You have named no canary, so updates wait for the maintenance window on %s too. To lift that, repeat the setup with --canary %s", someOf(c.chosen), answerOf(c.chosen))
	}
	return nil
}

func (s *setup) label(ctx context.Context, id string, change api.LabelRequest) error {
	return s.client.Do(ctx, http.MethodPatch, "/v1/agents/"+url.PathEscape(id)+"/labels", change, nil)
}
