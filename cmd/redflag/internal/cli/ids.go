package cli

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
)

// MaxCompletions limits how many objects one request lists, for shell completion or to expand a short ID.
const MaxCompletions = 1000

// object is a kind of object that arguments and flags name by its ID.
type object struct {
	plural string
	// listing is the command that lists the objects. It is empty if the command's name equals plural.
	listing string
	// list returns the IDs of the objects, or at least of those that begin with typed.
	list func(cmd *cobra.Command, c *api.Client, typed string) ([]string, error)
	// prefix and length are those of IDs that the cluster generates. They are zero for names
	// that people choose.
	prefix string
	length int
	// short means that names chosen by people can be shortened too; see NamesInFull.
	short bool
}

var (
	agentObject     = object{plural: "agents", list: agentIDs, short: true}
	nodeObject      = object{plural: "nodes", list: unpaged("/v1/nodes", func(n api.Node) string { return n.ID }), short: true}
	regionObject    = object{plural: "regions", list: unpaged("/v1/regions", func(r api.Region) string { return r.Name })}
	siteObject      = object{plural: "sites", list: paged("/v1/sites", func(s api.Site) string { return s.Name })}
	operatorObject  = object{plural: "operators", listing: "operator list", list: unpaged("/v1/operators", func(o api.Operator) string { return o.ID })}
	providerObject  = object{plural: "providers", listing: "provider list", list: unpaged("/v1/providers", func(p api.ProviderStatus) string { return p.Name })}
	policyObject    = object{plural: "policies", list: unpaged("/v1/policies", func(p api.PolicyStatus) string { return p.Name })}
	artifactObject  = object{plural: "artifacts", list: paged("/v1/artifacts", ArtifactName)}
	rolloutObject   = object{plural: "rollouts", listing: "rollout list", list: paged("/v1/rollouts", func(r api.Rollout) string { return r.ID }), prefix: "r-", length: 28}
	tokenObject     = object{plural: "tokens", listing: "token list", list: paged("/v1/tokens", func(t api.Token) string { return t.ID }), prefix: "t-", length: 18}
	commandObject   = object{plural: "commands", list: paged("/v1/commands", func(c api.Command) string { return c.ID })}
	selectorObject  = object{plural: "selectors", list: selectors}
	artifactVersion = object{plural: "versions", list: versions}
	settingObject   = object{plural: "settings", list: func(*cobra.Command, *api.Client, string) ([]string, error) {
		return SettingNames(), nil
	}}
)

// ArgumentsOf maps a command's path, without "redflag", to the kinds of object that its arguments
// name. The shell completes these arguments, and IDs in them can be shortened.
var ArgumentsOf = map[string][]object{
	"agents": {agentObject}, "agents show": {agentObject}, "agents label": {agentObject}, "agents move": {agentObject, regionObject}, "agents revoke": {agentObject},
	"artifacts show": {artifactObject, artifactVersion}, "artifacts torrent": {artifactObject}, "rollout create": {artifactObject},
	"rollout show": {rolloutObject}, "rollout pause": {rolloutObject}, "rollout resume": {rolloutObject}, "rollout abort": {rolloutObject},
	"rollout retry": {rolloutObject}, "rollout rollback": {rolloutObject}, "swarm show": {rolloutObject}, "desired remove": {rolloutObject},
	"commands": {commandObject}, "commands show": {commandObject}, "commands retry": {commandObject}, "commands cancel": {commandObject},
	"settings set": {settingObject}, "settings unset": {settingObject}, "settings explain": {settingObject},
	"policies show": {policyObject}, "policies pause": {policyObject}, "policies resume": {policyObject}, "policies remove": {policyObject},
	"sites": {siteObject}, "sites show": {siteObject},
	"nodes remove": {nodeObject}, "operator revoke": {operatorObject}, "token revoke": {tokenObject}, "provider remove": {providerObject},
}

// flagObjects is what flags of the operator's commands name.
var flagObjects = map[string]object{
	"agent": agentObject, "node": nodeObject, "region": regionObject, "artifact": artifactObject, "rollout": rolloutObject,
	"to": selectorObject, "select": selectorObject, "version": artifactVersion,
}

// NamesInFull lists the commands that need a full name, because they change the agent, node or operator. A
// shortened name could match the wrong object: kiosk-17 instead of a removed kiosk-1.
var NamesInFull = []string{
	"agents label", "agents move", "agents revoke", "commands retry", "commands cancel", "nodes remove", "operator revoke", "settings set", "settings unset",
}

// NameArguments adds completion and short IDs to the commands below root.
func NameArguments(root *cobra.Command) {
	for _, c := range root.Commands() {
		NameArguments(c)
	}
	if c := root; c.RunE != nil && c.Flag("credential") != nil {
		objects := ArgumentsOf[PathOf(c)]
		if len(objects) > 0 {
			c.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
				if len(args) >= len(objects) {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
				return objects[len(args)].complete(cmd, typed)
			}
		}
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if o, ok := flagObjects[f.Name]; ok {
				_ = c.RegisterFlagCompletionFunc(f.Name, func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
					return o.complete(cmd, typed)
				}) // fails only if there is no such flag
			}
		})
		runE := c.RunE
		c.RunE = func(cmd *cobra.Command, args []string) error {
			args, err := WholeIDs(cmd, args, objects)
			if err != nil {
				return err
			}
			return runE(cmd, args)
		}
	}
}

// PathOf returns the path of a command without "redflag".
func PathOf(c *cobra.Command) string {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	return path
}

// complete lists the objects for a shell, which has no place for an error.
func (o object) complete(cmd *cobra.Command, typed string) ([]string, cobra.ShellCompDirective) {
	if ApplyConfig(cmd) != nil { // a completion runs without the root's PersistentPreRunE
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	client, err := Connect(cmd)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	names, _ := o.list(cmd, client, typed)
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, typed) }), cobra.ShellCompDirectiveNoFileComp
}

// WholeIDs expands the shortened IDs in the arguments and flags of a command.
func WholeIDs(cmd *cobra.Command, args []string, objects []object) ([]string, error) {
	args = slices.Clone(args)
	for i := range min(len(args), len(objects)) {
		whole, err := objects[i].whole(cmd, args[i])
		if err != nil {
			return nil, err
		}
		args[i] = whole
	}
	for _, name := range []string{"agent", "node", "rollout"} {
		f := cmd.Flags().Lookup(name)
		if f == nil || !f.Changed || f.Value.Type() != "string" {
			continue
		}
		whole, err := flagObjects[name].whole(cmd, f.Value.String())
		if err != nil {
			return nil, err
		}
		if o, ok := f.Value.(*once); ok {
			clear(o.values) // the expanded ID must not count as a second value
		}
		if err := f.Value.Set(whole); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// whole replaces the beginning of an ID with the ID. It returns everything else unchanged:
// the command then reports that the object does not exist.
func (o object) whole(cmd *cobra.Command, typed string) (string, error) {
	if o.plural == commandObject.plural {
		rollout, agent, ok := strings.Cut(typed, ":")
		rollout, err := rolloutObject.whole(cmd, rollout)
		if err != nil || !ok {
			return rollout, err
		}
		agent, try, repeated := strings.Cut(agent, ":")
		if agent, err = agentObject.whole(cmd, agent); repeated {
			agent += ":" + try
		}
		return rollout + ":" + agent, err
	}
	generated := o.prefix != ""
	whole := !strings.HasPrefix(typed, o.prefix) || len(typed) >= o.length
	if !generated {
		whole = !o.short || slices.Contains(NamesInFull, PathOf(cmd))
	}
	if whole || typed == "" {
		return typed, nil
	}
	client, err := Connect(cmd)
	if err != nil {
		return "", err
	}
	ids, err := o.list(cmd, client, typed)
	if err != nil {
		return "", err
	}
	if slices.Contains(ids, typed) {
		return typed, nil
	}
	begins := typed
	if generated { // these have capital letters only
		begins = o.prefix + strings.ToUpper(typed[len(o.prefix):])
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, begins) })
	switch {
	case len(ids) == 0:
		return typed, nil
	case len(ids) == 1, generated && strings.HasPrefix(ids[len(ids)-1], ids[0]): // all others follow up on it
		return ids[0], nil
	}
	return "", Usagef("%d %s begin with %s\n  next: type more of the ID, such as %s", len(ids), o.plural, typed, ids[len(ids)-1])
}

// agentIDs lists agents that begin with typed.
func agentIDs(cmd *cobra.Command, c *api.Client, typed string) ([]string, error) {
	q := url.Values{}
	limit := MaxCompletions
	if n := len(typed); n > 0 && typed[n-1] > ' ' {
		limit = 100
		// The listing is sorted and continues after a cursor. This one is just before typed:
		// no ID contains "~" or a later character.
		q.Set("after", typed[:n-1]+string(rune(typed[n-1]-1))+"~")
	}
	q.Set("limit", strconv.Itoa(limit))
	agents, err := api.List[api.Agent](cmd.Context(), c, "/v1/agents", q, limit)
	return NamesOf(agents, func(a api.Agent) string { return a.ID }), err
}

// versions lists the versions of the artifact that the first argument names.
func versions(cmd *cobra.Command, c *api.Client, _ string) ([]string, error) {
	all, err := AllArtifacts(cmd.Context(), c)
	all = slices.DeleteFunc(all, func(a api.Artifact) bool { return cmd.Flags().NArg() > 0 && a.Name != cmd.Flags().Arg(0) })
	return NamesOf(all, func(a api.Artifact) string { return a.Version }), err
}

// selectors lists the terms that select agents: all, regions and labels, and agents once
// "agent:" is typed.
func selectors(cmd *cobra.Command, c *api.Client, typed string) ([]string, error) {
	if id, ok := strings.CutPrefix(typed, "agent:"); ok {
		ids, err := agentIDs(cmd, c, id)
		for i := range ids {
			ids[i] = "agent:" + ids[i]
		}
		return ids, err
	}
	var counts api.AgentSummary // unlike the list of regions, a reader with a scope gets it
	if err := c.Do(cmd.Context(), http.MethodGet, "/v1/agent-counts", nil, &counts); err != nil {
		return nil, err
	}
	agents, err := api.List[api.Agent](cmd.Context(), c, "/v1/agents", nil, MaxCompletions)
	out := []string{"all", "agent:"}
	for _, r := range counts.Regions {
		out = append(out, "region:"+r.Region)
	}
	for _, a := range agents {
		for k, v := range a.Labels {
			out = append(out, "label:"+k+"="+v)
		}
	}
	return NamesOf(out, func(s string) string { return s }), err
}

// paged lists the names of the newest objects at a path with pages.
func paged[T any](path string, name func(T) string) func(*cobra.Command, *api.Client, string) ([]string, error) {
	return func(cmd *cobra.Command, c *api.Client, _ string) ([]string, error) {
		all, err := api.List[T](cmd.Context(), c, path, nil, MaxCompletions)
		return NamesOf(all, name), err
	}
}

// unpaged lists the names of the objects at a path that returns all of them.
func unpaged[T any](path string, name func(T) string) func(*cobra.Command, *api.Client, string) ([]string, error) {
	return func(cmd *cobra.Command, c *api.Client, _ string) ([]string, error) {
		var all []T
		err := c.Do(cmd.Context(), http.MethodGet, path, nil, &all)
		return NamesOf(all, name), err
	}
}

// NamesOf returns the names of the objects, sorted and without duplicates.
func NamesOf[T any](all []T, name func(T) string) []string {
	names := make([]string, 0, len(all))
	for _, o := range all {
		names = append(names, name(o))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AllArtifacts returns all published versions.
func AllArtifacts(ctx context.Context, client *api.Client) ([]api.Artifact, error) {
	return api.List[api.Artifact](ctx, client, "/v1/artifacts", nil, 0)
}

// ArtifactName returns the name of an artifact, for NamesOf.
func ArtifactName(a api.Artifact) string { return a.Name }

// SettingNames returns the keys of all settings.
func SettingNames() []string {
	return NamesOf(api.SettingSpecs, func(s api.SettingSpec) string { return string(s.Key) })
}
