package fleet

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// regionChange is a move of agents from some regions to another.
type regionChange struct {
	from []string
	to   string
}

// confirm lists what names an old region and not the new one. If there is anything, it asks whether to go on.
func (c regionChange) confirm(cmd *cobra.Command, client *api.Client, yes bool) error {
	var all []string
	denied := false
	for _, find := range []func(context.Context, *api.Client) ([]string, error){
		c.settings, c.tokens, c.rollouts, c.assignments, c.policies, c.blocks, c.exceptions, c.operators, c.providers,
	} {
		found, err := find(cmd.Context(), client)
		switch {
		case api.CodeOf(err) == api.CodeDenied:
			denied = true
		case err != nil:
			return err
		}
		all = append(all, found...)
	}
	if denied {
		cli.PrintWarning(cmd, "you may not read everything that can name the old region; ask an admin without a scope to check the rest")
	}
	if len(all) == 0 {
		return nil
	}
	cli.PrintWarning(cmd, "the following name the old region, and do not move to "+c.to+":")
	for _, line := range all {
		fmt.Fprintln(cmd.ErrOrStderr(), "  "+cli.Plain(line))
	}
	return cli.Confirm(cmd, yes, "Move the agents anyway?", "no agent was moved")
}

// leaves reports whether a selector names an old region and not the new one. The selector may be nil.
func (c regionChange) leaves(s *api.Selector) bool {
	return s != nil && c.namesOnlyOld(s.Regions...)
}

func (c regionChange) namesOnlyOld(regions ...string) bool {
	return !slices.Contains(regions, c.to) && slices.ContainsFunc(regions, func(r string) bool { return slices.Contains(c.from, r) })
}

func (c regionChange) settings(ctx context.Context, client *api.Client) (found []string, err error) {
	var view api.SettingsView
	err = client.Do(ctx, http.MethodGet, "/v1/settings", nil, &view)
	for _, v := range view.Layers {
		copied := slices.ContainsFunc(view.Layers, func(o api.SettingValue) bool {
			return o.Layer.Kind == api.LayerRegion && o.Layer.Name == c.to && o.Key == v.Key && o.Value == v.Value
		})
		switch {
		case v.Layer.Kind == api.LayerRegion && c.namesOnlyOld(v.Layer.Name) && !copied:
			found = append(found, fmt.Sprintf("setting %s of %s; to copy it: redflag settings set --region %s '%s=%s'", v.Key, v.Layer, c.to, v.Key, v.Value))
		case c.namesOnlyOld(regionsIn(v)...):
			found = append(found, fmt.Sprintf("setting %s=%s; change it with redflag settings set", v.Key, v.Value))
		}
	}
	return found, err
}

// regionsIn returns the regions that the value of a setting names.
func regionsIn(v api.SettingValue) []string {
	switch v.Key {
	case api.SettingLeaderRegion:
		return []string{v.Value}
	case api.SettingPoolMembers:
		members, _ := api.ParseSelector(strings.Fields(v.Value)...) // the cluster has checked it
		return members.Regions
	default:
		return nil
	}
}

func (c regionChange) tokens(ctx context.Context, client *api.Client) (found []string, err error) {
	tokens, err := api.List[api.Token](ctx, client, "/v1/tokens", nil, 0)
	for _, t := range tokens {
		usable := !t.Revoked && t.Used < t.Seats && time.Now().Before(t.ExpiresAt)
		if usable && c.namesOnlyOld(t.Region) {
			found = append(found, fmt.Sprintf("token %s, which enrols only in region:%s; to revoke it: redflag token revoke %[1]s", t.ID, t.Region))
		}
	}
	return found, err
}

func (c regionChange) rollouts(ctx context.Context, client *api.Client) (found []string, err error) {
	rollouts, err := api.List[api.Rollout](ctx, client, "/v1/rollouts", nil, 0)
	for _, r := range rollouts {
		if !r.IsOver() && c.leaves(&r.Selector) {
			found = append(found, fmt.Sprintf("rollout %s to %s, which has not finished; let it finish first", r.ID, r.Selector))
		}
	}
	return found, err
}

func (c regionChange) assignments(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/desired", func(a api.Assignment) (bool, string) {
		return c.leaves(&a.Selector), fmt.Sprintf("%s %s, which is assigned to %s; roll it out to the new region too", a.Artifact, a.Version, a.Selector)
	})
}

func (c regionChange) policies(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/policies", func(p api.PolicyStatus) (bool, string) {
		return c.leaves(&p.Selector), fmt.Sprintf("policy %s, which patches %s; change its file", p.Name, p.Selector)
	})
}

func (c regionChange) blocks(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/patchsets/blocks", func(b api.PatchBlock) (bool, string) {
		return c.leaves(b.Scope), fmt.Sprintf("the block of the packages of patch set %s; see redflag rollout show %s", b.Set, b.Rollout)
	})
}

func (c regionChange) exceptions(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/acceptances", func(a api.Acceptance) (bool, string) {
		noun := "exception"
		if a.Exclude {
			noun = "exclusion"
		}
		return !a.EndedAt(time.Now()) && c.leaves(&a.Selector), fmt.Sprintf("%s %d for %s; make it for the new region too", noun, a.ID, a.Selector)
	})
}

func (c regionChange) operators(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/operators", func(o api.Operator) (bool, string) {
		return o.Live(time.Now()) && c.leaves(o.Scope), fmt.Sprintf("the scope of operator %s; create an operator for the new region", o.ID)
	})
}

func (c regionChange) providers(ctx context.Context, client *api.Client) ([]string, error) {
	return findIn(ctx, client, "/v1/providers", func(p api.ProviderStatus) (bool, string) {
		named := slices.ContainsFunc(p.Rules, func(r api.ProviderRule) bool { return c.leaves(r.Scope) })
		return named, fmt.Sprintf("a scope in the rules of the identity provider %s; add the new region to it", p.Name)
	})
}

// findIn returns the descriptions of those objects of a listing without pages that check accepts.
func findIn[T any](ctx context.Context, client *api.Client, path string, check func(T) (bool, string)) (found []string, err error) {
	var all []T
	err = client.Do(ctx, http.MethodGet, path, nil, &all)
	for _, object := range all {
		if ok, description := check(object); ok {
			found = append(found, description)
		}
	}
	return found, err
}
