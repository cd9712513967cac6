package apt

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/conffiles"
	"redflag/agent/packages/debian"
	"redflag/api"
)

// describeUpgrade adds to the result of a rehearsal what the operator reviews and signs.
func (j *job) describeUpgrade(ctx context.Context) error {
	edited, err := conffiles.Edited(ctx, j.database(), j.plan.Changes)
	if err != nil {
		return wrap("look for edited configuration files", err)
	}
	report := &api.UpgradePlan{Edited: edited}
	for _, c := range j.plan.Changes {
		if c.Version != "" {
			report.Install.Add(api.PackageVersion{Name: c.Name, Arch: c.Arch, Version: c.Version})
		} else if !slices.Contains(report.Remove, c.Name) {
			report.Remove = append(report.Remove, c.Name)
		}
	}
	j.plan.Result.Upgrade = report
	return nil
}

// noteLeftBehind notes the packages that the plan leaves alone although the new release has a newer version.
func (j *job) noteLeftBehind(ctx context.Context) error {
	rest := maps.Clone(j.installed)
	for _, c := range j.plan.Changes {
		delete(rest, j.key(c.Name, c.Arch))
	}
	keys := slices.Sorted(maps.Keys(rest))
	known, err := policies(ctx, j.program("apt-cache"), keys)
	if err != nil {
		return err
	}
	for _, key := range keys {
		have := rest[key]
		c := api.PackageChange{Name: have.Name, Arch: have.Arch, Installed: have.Version}
		if upgrades := known[key].upgrades(); len(upgrades) > 0 {
			c.Version = upgrades[0].name
			j.plan.KeepBack(c, api.KeptOther, unexplained)
		}
	}
	return nil
}

// measure returns the plan with the room that it needs.
func (j *job) measure(ctx context.Context) (debian.Plan, error) {
	var coming, going []string
	for _, c := range j.plan.Changes {
		if c.Version != "" {
			coming = append(coming, j.key(c.Name, c.Arch)+"="+c.Version)
		}
		if c.Installed != "" {
			going = append(going, j.key(c.Name, c.Arch)+"="+c.Installed)
		}
	}
	download, added, err := j.sizes(ctx, coming)
	if err != nil {
		return debian.Plan{}, err
	}
	if j.DryRun { // the agent's mirror and apt each keep a copy; later the mirror may have its own already
		download *= 2
	}
	_, freed, err := j.sizes(ctx, going)
	return debian.Plan{Changes: j.plan.Changes, Download: download, Growth: added - freed, Dir: j.Dir}, err
}

// sizes returns the bytes of packages, given as NAME=VERSION, before and after they are unpacked.
func (j *job) sizes(ctx context.Context, versions []string) (packed, unpacked int64, err error) {
	for chunk := range slices.Chunk(versions, namesPerCall) {
		text, err := process.Ask(ctx, process.Question{Argv: slices.Concat(j.program("apt-cache"), []string{"show"}, chunk)})
		if err != nil {
			return 0, 0, wrap("read the sizes of the packages", err)
		}
		packed += sumField(text, "Size")
		unpacked += sumField(text, "Installed-Size") << 10
	}
	return packed, unpacked, nil
}

// sumField adds up a numeric field of package descriptions.
func sumField(text, field string) (sum int64) {
	const bits = 36 // larger values are cut, so that no sum overflows
	for line := range strings.Lines(text) {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			n, _ := strconv.ParseUint(strings.TrimSpace(value), 10, bits) // a malformed value counts as 0
			sum += int64(n)
		}
	}
	return sum
}
