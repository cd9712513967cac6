package rollouts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

// planFlags are the flags for the plan of a rollout.
type planFlags struct {
	cmd                            *cobra.Command
	waves, windows, gates, retries []string
	regions                        []string
	success, failures              int
	noRetry                        bool
	timeout, expiry, soak          time.Duration
	terms                          termFlags
	// readWindows is nil on the command line.
	readWindows cli.WindowReader
}

// add adds all flags of a plan.
func (p *planFlags) add(cmd *cobra.Command) {
	p.addCommon(cmd)
	p.terms.add(cmd)
}

// addCommon adds the flags that also matter for commands that change nothing.
func (p *planFlags) addCommon(cmd *cobra.Command) {
	f := cmd.Flags()
	p.cmd = cmd
	f.StringSliceVar(&p.waves, "wave", nil, "size of a wave, as a number or percentage of agents that includes the earlier waves (10 or 25%), or a label whose agents go first (label:ring=canary); repeat for each wave; the remaining agents form a final wave; 100% is a single wave (default: the machines with the label ring=canary or else one machine, then from 50 machines on a tenth, then the rest)")
	f.StringSliceVar(&p.regions, "region-order", nil, "regions to update first, in this order; without --wave each region is a wave")
	f.IntVar(&p.success, "success-threshold", 0, "percentage of a wave that must succeed before the next wave opens (default: 100 for the canaries, 90 for later waves)")
	f.IntVar(&p.failures, "max-failure-ratio", 0, "halt the rollout if more than this percentage of a wave fails; 0 tolerates no failure, and 100 all (default: 10, or 100 minus --success-threshold if that is more)")
	f.DurationVar(&p.soak, "soak", 0, "time for which each machine is watched after its change, and must stay healthy before the next wave opens, such as 30m; healthy means that the agents stay online, their health checks pass, their services keep running, and nothing restarts in a loop; 0 for no watching (default: the setting rollout.soak, 5m)")
	f.StringArrayVar(&p.windows, "window", nil, `maintenance window, such as "mon-fri 22:00-04:00 Europe/Berlin" or "second tuesday 02:00-05:00" (in this computer's time zone); may be repeated`)
	f.StringSliceVar(&p.gates, "gate", nil, "condition that a machine must meet: disk=2GiB (free space in addition to the payload), load=150 (maximum load, in percent per CPU), power (on mains power), battery=50 (on mains power, or at least this percentage of charge), lock (package manager not locked), unmetered (download only over an unmetered link)")
	f.StringSliceVar(&p.retries, "retry", nil, "retry rule for an error class: network=4 for four tries, or network=4:1m:30m to wait at least 1m and at most 30m between the tries")
	f.BoolVar(&p.noRetry, "no-retry", false, "disable automatic retries")
	f.DurationVar(&p.timeout, "timeout", time.Duration(api.DefaultTimeout), "time limit for an agent to finish the command after receiving it; waiting, such as for a maintenance window, does not count")
	f.DurationVar(&p.expiry, "expires", time.Duration(api.DefaultExpiry), "how long the rollout lasts; afterwards no further wave opens, and commands that no agent has received time out; without this flag, an install is extended for as long as it must wait for waves, windows or freezes")
}

func (p *planFlags) plan() (api.Plan, error) {
	plan := api.Plan{
		RegionOrder: p.regions, SuccessPercent: p.success, MaxFailurePercent: p.failures,
		Timeout: api.Duration(p.timeout), Expiry: api.Duration(p.expiry), Soak: api.Duration(p.soak),
	}
	given := p.cmd.Flags().Changed
	plan.NoFailures, plan.NoSoak = given("max-failure-ratio") && p.failures == 0, given("soak") && p.soak == 0
	if len(p.waves)+len(p.regions) > 0 && !given("max-failure-ratio") { // also where the cluster completes no plan, as for a scan
		plan.MaxFailurePercent = plan.DefaultFailureLimit()
	}
	if !given("expires") {
		plan.Expiry = 0 // the node knows whether sites have allowances
	}
	if given("success-threshold") && p.success < 1 {
		return plan, api.Errorf(api.CodeInvalid, "--success-threshold %d is out of range", p.success).WithHint("use a percentage from 1 to 100")
	}
	var err error
	if len(p.waves) > 0 {
		if plan.Waves, err = api.ParseWaves(strings.Join(p.waves, ",")); err != nil {
			return plan, err
		}
	}
	for i := 1; i < len(plan.Waves); i++ {
		if a, b := plan.Waves[i-1], plan.Waves[i]; (b.Agents > 0 && b.Agents <= a.Agents) || (b.Percent > 0 && b.Percent <= a.Percent) {
			cli.PrintWarning(p.cmd, fmt.Sprintf("--wave %s adds no agents after %s: each wave is a total that includes the earlier waves, so the values should increase, as in 10%%,20%%,50%%. The command continues with the waves as you gave them", b, a))
		}
	}
	readWindows := p.readWindows
	if readWindows == nil {
		readWindows = cli.WindowsFlag
	}
	if plan.Windows, err = readWindows(p.windows); err != nil {
		return plan, err
	}
	for _, s := range joinDecimals(p.gates) {
		if err := p.addGate(&plan.Gates, s); err != nil {
			return plan, err
		}
	}
	if err := cmp.Or(p.addRetries(&plan), p.terms.fill(&plan, readWindows)); err != nil {
		return plan, err
	}
	plan.NoSiteLimit = given("per-site") && plan.PerSite == 0
	plan.NoTurns = plan.NoSiteLimit
	if given("download-early") {
		plan.DownloadEarly, plan.NoEarlyDownload = p.terms.downloadEarly, !p.terms.downloadEarly
	}
	return plan, plan.Validate()
}

// joinDecimals repairs the values of a flag that pflag has split at a decimal comma, as in disk=1,5GB. No gate and no
// error class begins with a digit.
func joinDecimals(values []string) (joined []string) {
	for _, v := range values {
		if len(joined) > 0 && strings.IndexAny(v, "0123456789") == 0 {
			joined[len(joined)-1] += "," + v
		} else {
			joined = append(joined, v)
		}
	}
	return joined
}

func (p *planFlags) addGate(g *api.Gates, s string) error {
	name, value, _ := strings.Cut(strings.TrimSpace(s), "=")
	var err error
	switch name {
	case "power":
		g.Power, err = api.ParseBool(cmp.Or(value, "true"))
	case "lock":
		g.PackageLock, err = api.ParseBool(cmp.Or(value, "true"))
	case "unmetered":
		g.Unmetered, err = api.ParseBool(cmp.Or(value, "true"))
	case "disk":
		var b api.Bytes
		b, err = api.ParseBytes(value)
		g.DiskFree = int64(b)
		cli.PrintWarning(p.cmd, cli.ValueWarning("--gate disk", api.SettingBytes, value))
	case "load":
		g.LoadPercent, err = api.ParsePercent(value)
	case "battery":
		g.Power = true
		g.Battery, err = api.ParsePercent(value)
	default:
		err = fmt.Errorf("unknown gate")
	}
	if err != nil {
		return api.Errorf(api.CodeInvalid, "gate %q: %v", s, err).
			WithHint("use disk=2GiB, load=150, power, battery=50, lock or unmetered")
	}
	return nil
}

// addRetries changes the default rules. For --no-retry it sets a policy without any
// real error class: an empty one would mean the defaults.
func (p *planFlags) addRetries(plan *api.Plan) error {
	if p.noRetry {
		plan.Retries = api.RetryPolicy{"none": {Tries: 1}}
		return nil
	}
	if len(p.retries) == 0 {
		return nil
	}
	plan.Retries = api.DefaultRetries()
	for _, s := range joinDecimals(p.retries) {
		class, rule, _ := strings.Cut(strings.TrimSpace(s), "=")
		parts := strings.Split(rule, ":")
		tries, err := strconv.Atoi(parts[0])
		r := api.RetryRule{Tries: tries, Base: api.Duration(time.Minute), Limit: api.Duration(30 * time.Minute)}
		for i, into := range []*api.Duration{&r.Base, &r.Limit} {
			if err == nil && len(parts) > i+1 {
				var wait time.Duration
				wait, err = api.ParseDuration(parts[i+1])
				*into = api.Duration(wait)
			}
		}
		if err != nil || len(parts) > 3 {
			return api.Errorf(api.CodeInvalid, "invalid retry rule %q", s).WithHint("use network=4 for four tries after network errors, or network=4:1m:30m to also wait between 1m and 30m before each retry")
		}
		if !slices.Contains(api.ErrorClasses, api.ErrorClass(class)) { // only a warning: newer agents may know the class
			cli.PrintWarning(p.cmd, fmt.Sprintf("--retry: the error class %q is unknown, so check its spelling. The retry rule is accepted, but has no effect unless a newer agent reports that class. Known classes: %s", class, commaList(api.ErrorClasses)))
		}
		r.Limit = max(r.Limit, r.Base)
		plan.Retries[api.ErrorClass(class)] = r
	}
	return nil
}
