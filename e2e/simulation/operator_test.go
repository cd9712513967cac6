package simulation

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
)

// operator knows what was typed, and what RedFlag has said about its rollouts.
type operator struct {
	fleet    *simtest.Fleet
	orders   []*order
	settings []setting
	labels   map[string][]labelled // by machine, the oldest first
	outages  simtest.Spans         // of the node
	rollouts []api.Rollout         // at the last look
	unasked  []breach              // retries that have passed a stop
	looked   time.Time             // the time of that look

	policies   map[string]*policyFile
	exclusions []*exclusion
	timerOff   simtest.Spans
	approved   map[string]time.Time // by version: when a person has approved a patch set
	foresight
}

// order is an install or a rollback as the operator has typed it, or as a policy has created it.
type order struct {
	id      string
	at      time.Time
	release *simtest.Release
	undoes  *order // set for a rollback
	to      api.Selector
	selects bool   // a rollback has its own --to
	now     bool   // a rollback has --now
	policy  string // empty for a person

	waves                  []api.Wave
	windows                []api.Window
	soak, expires, pushes  time.Duration // pushes is --override-holds-after
	perSite, failures      int           // failures is the limit in percent
	defaultWaves, half     bool          // half: the turns are for half of a site
	noTurns                bool          // --per-site 0
	inherits, urgent, lock bool          // inherits: a rollback has the turns of its install; lock: --gate lock

	stops   []stop
	resumes []time.Time
	retries map[string]time.Time // by the ID of the retry
	ended   time.Time            // when the operator first saw the rollout finished
}

// stop is a pause, a halt or an abort. It lasts until a resume, an abort for ever.
type stop struct {
	simtest.Span
	kind string
	// earliest is when it may have begun: the operator sees a halt only with the next look.
	earliest time.Time
	with     *order // the order whose halt has caused it, or nil
}

const (
	aborted = "aborted"
	halted  = string(api.RolloutHalted)
)

type setting struct {
	at    time.Time
	layer api.SettingsLayer
	key   api.SettingKey
	value string
}

type labelled struct {
	since  time.Time
	labels map[string]string
}

// typed notes a command that has succeeded.
func (op *operator) typed(cmd *cobra.Command) {
	args, now := cmd.Flags().Args(), time.Now()
	switch name := strings.TrimPrefix(cmd.CommandPath(), "redflag "); name {
	case "rollout create":
		if len(args) == 0 || cmd.Flags().Changed("dry-run") {
			return
		}
		artifact, version, found := strings.Cut(args[0], "@")
		if !found {
			artifact, version = api.PatchesArtifact, args[0]
		}
		o := op.newOrder(cmd)
		o.release, o.to = op.fleet.Release(artifact, version), must(api.ParseSelector(must(cmd.Flags().GetStringArray("to"))...))
		if o.defaultWaves = len(o.waves) == 0; o.defaultWaves {
			o.waves = []api.Wave{op.defaultFirstWave(o)}
		}
		require.NotNil(op.fleet.T, o.release, "the checks know only rollouts of ARTIFACT@VERSION, and of patch sets")
	case "rollout rollback":
		o, undone := op.newOrder(cmd), op.orderOf(args[0])
		o.undoes, o.release, o.to = undone, undone.release, undone.to
		if o.inherits = !cmd.Flags().Changed("per-site"); o.inherits {
			o.perSite, o.half = undone.perSite, undone.perSite == 0 && !undone.noTurns
		}
		o.now = must(cmd.Flags().GetBool("now"))
		within := api.Selector{All: true}
		if o.selects = cmd.Flags().Changed("to"); o.selects {
			o.to = must(api.ParseSelector(must(cmd.Flags().GetStringArray("to"))...))
			within = o.to
		}
		if !op.leavesMachines(o) {
			op.abort(undone, within)
		}
	case "patches approve":
		if op.fleet.PatchSet(args[0]) != nil {
			op.approved[args[0]] = now
		}
	case "patches exclude":
		op.noteExclusion(cmd, args)
	case "artifacts withdraw":
		for _, o := range op.orders {
			if o.undoes == nil && o.release == op.fleet.Release(args[0], args[1]) && !o.abortedBy(now) {
				o.stop(aborted)
			}
		}
	case "policies pause":
		op.policies[args[0]].paused.Set(true)
	case "policies resume":
		op.policies[args[0]].paused.Set(false)
	case "rollout pause":
		op.pause(args[0])
	case "rollout abort":
		if o := op.orderOf(args[0]); o.id == args[0] && !o.abortedBy(now) {
			op.abort(o, api.Selector{All: true})
		}
	case "rollout resume":
		op.resume(op.orderOf(args[0]))
	case "rollout retry":
		o, id := op.orderOf(args[0]), op.newID(cmd)
		if o.retries[id] = now; !cmd.Flags().Changed("anyway") && o.undoes == nil && o.stoppedAt(now) != nil {
			op.unasked = append(op.unasked, breach{ruleVersion, id + " was created without --anyway, although " + o.id + " was stopped"})
		}
	case "settings set", "settings unset":
		op.noteSettings(cmd, args)
	case "agents label":
		labels := maps.Clone(op.labelsOf(args[0], now))
		_, set := split(args[1:])
		maps.Copy(labels, set)
		op.labels[args[0]] = append(op.labels[args[0]], labelled{now, labels})
	}
}

// leavesMachines reports whether a new rollback leaves out a machine of the order that it undoes.
func (op *operator) leavesMachines(back *order) bool {
	return back.selects && slices.ContainsFunc(op.fleet.Machines, func(m *simtest.Machine) bool {
		of := back.undoes
		return (op.matches(of.to, m.Name, of.at) || op.matches(of.to, m.Name, back.at)) && !op.matches(back.to, m.Name, back.at)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (op *operator) newID(cmd *cobra.Command) string {
	require.True(op.fleet.T, cmd.Flags().Changed("rollout-id"), "give each rollout of a scenario a --rollout-id")
	return must(cmd.Flags().GetString("rollout-id"))
}

// The operator knows the default plan from the manual.
const (
	defaultSoak     = 5 * time.Minute
	defaultFailures = 10 // percent
)

// defaultFirstWave returns the canaries of an order that names no waves, or else one machine.
func (op *operator) defaultFirstWave(o *order) api.Wave {
	canaries := api.Selector{Labels: map[string]string{"ring": "canary"}}
	for _, m := range op.fleet.Machines {
		if op.matches(o.to, m.Name, o.at) && op.matches(canaries, m.Name, o.at) {
			return api.Wave{Labels: canaries.Labels}
		}
	}
	return api.Wave{Agents: 1}
}

func (op *operator) newOrder(cmd *cobra.Command) *order {
	f := cmd.Flags()
	o := &order{
		id: op.newID(cmd), at: time.Now(), retries: map[string]time.Time{},
		windows: must(api.ParseWindows(strings.Join(must(f.GetStringArray("window")), ";"))),
		soak:    must(f.GetDuration("soak")), pushes: must(f.GetDuration("override-holds-after")),
		perSite: must(f.GetInt("per-site")), failures: must(f.GetInt("max-failure-ratio")),
		urgent: must(f.GetBool("urgent")), lock: slices.Contains(must(f.GetStringSlice("gate")), "lock"),
	}
	if waves := must(f.GetStringSlice("wave")); len(waves) > 0 {
		o.waves = must(api.ParseWaves(strings.Join(waves, ",")))
	}
	if !f.Changed("max-failure-ratio") {
		o.failures = max(defaultFailures, 100-cmp.Or(must(f.GetInt("success-threshold")), 100))
	}
	if !f.Changed("soak") {
		o.soak = defaultSoak
	}
	o.noTurns = f.Changed("per-site") && o.perSite == 0
	o.half = !f.Changed("per-site") && !f.Changed("fetch-ahead")
	if f.Changed("expires") {
		o.expires = must(f.GetDuration("expires"))
	}
	op.orders = append(op.orders, o)
	return o
}

// adopt notes a rollout if the timer has created it.
func (op *operator) adopt(r *api.Rollout) {
	known := op.orderOf(r.ID).id == r.ID
	if known || r.CreatedBy != "timer" || r.Kind != api.KindInstall || r.FollowUpOf != "" {
		return
	}
	o := &order{
		id: r.ID, at: r.CreatedAt, release: op.fleet.PatchSet(r.Version), to: r.Selector, retries: map[string]time.Time{},
		waves: r.Plan.Waves, defaultWaves: r.Plan.DefaultWaves, failures: 100,
	}
	if r.Plan.HasFailureLimit() {
		o.failures = r.Plan.MaxFailurePercent
	}
	for name, file := range op.policies {
		if strings.HasSuffix(r.ID, "-"+name) {
			o.policy = name
			o.windows = must(api.ParseWindows(file.keys["window"]))
			o.soak = must(api.ParseDuration(cmp.Or(file.keys["soak"], defaultSoak.String())))
			o.perSite = must(strconv.Atoi(cmp.Or(file.keys["per-site"], "0")))
			o.noTurns = file.keys["per-site"] == "0"
			o.half = file.keys["per-site"] == "" && file.keys["fetch-ahead"] == ""
		}
	}
	op.orders = append(op.orders, o)
	op.acts = append(op.acts, o.at)
}

func (op *operator) noteSettings(cmd *cobra.Command, args []string) {
	layer := api.SettingsLayer{Kind: api.LayerCluster}
	if f := cmd.Flags(); f.Changed("label") {
		layer = must(api.ParseSettingsLayer("label:" + strings.Trim(f.Lookup("label").Value.String(), "[]")))
	} else if f.Changed("agent") {
		layer = api.SettingsLayer{Kind: api.LayerAgent, Name: f.Lookup("agent").Value.String()}
	}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		op.settings = append(op.settings, setting{time.Now(), layer, api.SettingKey(key), value})
	}
}

// exempt is the value that drops the freezes of wider layers.
const exempt = ";"

// valuesOf returns the values of a setting for a machine at a time, from the widest layer to the narrowest,
// and when they last changed.
func (op *operator) valuesOf(key api.SettingKey, machine string, at time.Time) (values []string, since time.Time) {
	target, byLayer := api.SettingsTarget{Agent: machine, Labels: op.labelsOf(machine, at)}, map[string]setting{}
	for _, s := range op.settings {
		if s.key == key && !s.at.After(at) && s.layer.Covers(target) {
			byLayer[s.layer.String()], since = s, s.at
		}
	}
	widths := []api.LayerKind{api.LayerCluster, api.LayerLabel, api.LayerAgent}
	for _, s := range slices.SortedFunc(maps.Values(byLayer), func(a, b setting) int {
		return cmp.Or(slices.Index(widths, a.layer.Kind)-slices.Index(widths, b.layer.Kind), a.at.Compare(b.at))
	}) {
		if s.value == exempt {
			values = nil
		} else if s.value != "" {
			values = append(values, s.value)
		}
	}
	return values, since
}

// labelsOf returns the labels of a machine at a time, or nil if it did not exist then.
func (op *operator) labelsOf(machine string, at time.Time) (labels map[string]string) {
	for _, l := range op.labels[machine] {
		if !l.since.After(at) {
			labels = l.labels
		}
	}
	return labels
}

// matches reports whether a selector selected a machine at a time.
func (op *operator) matches(s api.Selector, machine string, at time.Time) bool {
	labels := op.labelsOf(machine, at)
	return labels != nil && s.Matches(&api.Agent{ID: machine, Region: op.fleet.Node.Config.Region, Labels: labels})
}

// orderOf returns the order of a rollout, of its retry or of its follow-up.
func (op *operator) orderOf(id string) *order {
	for _, o := range op.orders {
		if _, retry := o.retries[id]; o.id == id || strings.HasPrefix(id, o.id+".") || retry {
			return o
		}
	}
	return &order{retries: map[string]time.Time{}} // such as a scan
}

// watch lists the rollouts, and notes those that have finished or have stopped by themselves.
func (op *operator) watch() {
	if !op.fleet.Node.Running() {
		return
	}
	op.rollouts = must(api.List[api.Rollout](op.fleet.T.Context(), op.fleet.Node.Operator, "/v1/rollouts", nil, 0))
	for _, r := range slices.Backward(op.rollouts) {
		op.adopt(&r)
	}
	if slices.ContainsFunc(op.rollouts, func(r api.Rollout) bool { return !r.IsOver() }) {
		op.lookAhead()
	}
	op.noteHalts()
	for _, r := range op.rollouts {
		o := op.orderOf(r.ID)
		if r.ID != o.id {
			continue
		}
		if r.IsOver() && o.ended.IsZero() {
			o.ended = time.Now()
		}
		if r.State == api.RolloutPaused || r.State == api.RolloutHalted {
			o.stopOnce(string(r.State), op.looked)
		} else if strings.HasPrefix(r.Reason, "wave ") { // it has halted and finished between two looks
			o.stopOnce(halted, op.looked)
		}
	}
	op.looked = time.Now()
}

// get reads something from the node.
func get[T any](op *operator, path string) (out T) {
	op.fleet.Node.Do(http.MethodGet, path, nil, &out)
	return out
}

func (o *order) stop(kind string) {
	o.stops = append(o.stops, stop{simtest.Span{From: time.Now()}, kind, time.Now(), nil})
}

func (o *order) stopOnce(kind string, earliest time.Time) {
	if o.stoppedAt(time.Now()) == nil {
		o.stops = append(o.stops, stop{simtest.Span{From: time.Now()}, kind, earliest, nil})
	}
}

func (o *order) resume() {
	o.resumes = append(o.resumes, time.Now())
	for i := range o.stops {
		if s := &o.stops[i]; s.To.IsZero() && s.kind != aborted {
			s.To = time.Now()
		}
	}
}

// stoppedAt returns the oldest stop that is in force at a time, or nil.
func (o *order) stoppedAt(at time.Time) *stop {
	if i := slices.IndexFunc(o.stops, func(s stop) bool { return simtest.Spans{s.Span}.Has(at) }); i >= 0 {
		return &o.stops[i]
	}
	return nil
}

func (o *order) abortedBy(at time.Time) bool {
	return slices.ContainsFunc(o.stops, func(s stop) bool { return s.kind == aborted && !s.From.After(at) })
}

// between reports whether one of the times lies between two others, inclusive.
func between(times []time.Time, from, to time.Time) bool {
	return slices.ContainsFunc(times, func(t time.Time) bool { return !t.Before(from) && !t.After(to) })
}
