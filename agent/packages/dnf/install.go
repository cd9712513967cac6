package dnf

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/agent/process"
	"redflag/api"
)

const (
	dirCache = "cache"
	// formatSpec has dnf print packages as rpm.Spec does.
	formatSpec = "--queryformat=%{name}-%{evr}.%{arch}"
)

// env keeps dnf from bypassing the proxy that serves the frozen repositories.
var env = []string{"no_proxy=", "NO_PROXY="}

// job installs a patch set with dnf 4. It implements rpm.Solver.
type job struct {
	*patchset.Job

	plan  *patchset.Plan
	proxy string // the dnf option that names the proxy
	keys  error  // why keys of repositories are missing
}

// Prepare implements packages.Patcher.
func (m *Manager) Prepare(ctx context.Context, of *patchset.Job, _ io.Writer) (*patchset.Plan, error) {
	if m.isDnf5(ctx) {
		return nil, api.Failf(api.ErrorUnsupported, "patch sets need dnf 4, and this machine has dnf 5")
	}
	d := &job{Job: of, plan: &patchset.Plan{}}
	if !of.Rehearsal && !of.Ahead && !of.Back {
		if err := d.findDuplicates(ctx); err != nil {
			return nil, err
		}
	}
	rpm.GiveCached(ctx, of, m.cache(ctx), m.AgentLists)
	return d.plan, rpm.Prepare(ctx, of, d.plan, d, rpm.Repositories(ctx, m.System, folders))
}

// findDuplicates notes approved versions that are installed alongside the versions they replace: rpm
// was interrupted, and has not run all scripts. dnf sees nothing to do for them.
func (d *job) findDuplicates(ctx context.Context) error {
	text, err := process.Ask(ctx, process.Question{Argv: d.argv("--quiet", "--disablerepo=*", "repoquery", "--duplicates", formatSpec)})
	for spec := range strings.FieldsSeq(text) {
		for _, p := range d.Set.Packages {
			if c := (api.PackageChange{Name: p.Name, Arch: p.Arch, Version: p.Version}); rpm.Spec(c) == spec {
				d.plan.Fail(c, "an interrupted upgrade has left two versions; run on the machine: dnf remove --duplicates")
				break
			}
		}
	}
	return err
}

// Use implements rpm.Solver.
func (d *job) Use(ctx context.Context, repositories []rpm.Repository, proxy string, out io.Writer) error {
	d.proxy, d.plan.Options, d.keys = "--setopt=*.proxy="+proxy, nil, nil
	if d.Set.Closed && !d.Set.RemoveUnused {
		d.plan.Options = []string{"--setopt=installonly_limit=0"}
	}
	for _, r := range repositories {
		d.plan.Options = append(d.plan.Options, "--repo="+r.ID, "--setopt="+r.ID+".baseurl="+rpm.FrozenURL(r.ID))
		keys, problem := r.FetchKeys(ctx, d.Dir)
		if d.keys = errors.Join(d.keys, problem); keys != "" {
			d.plan.Options = append(d.plan.Options, "--setopt="+r.ID+".gpgkey="+keys)
		}
	}
	return d.run(ctx, out, "makecache")
}

// Choose implements rpm.Solver. A version of another module stream is for other machines.
func (d *job) Choose(ctx context.Context, offered []api.PackageChange) ([]api.PackageChange, error) {
	visible, err := d.query(ctx, offered)
	if err != nil {
		return nil, err
	}
	text, err := d.ask(ctx, "check-update")
	if err != nil {
		return nil, err
	}
	updates, err := parseDnf(strings.NewReader(text))
	wanted, rest := rpm.Best(offered, func(c api.PackageChange) bool { return visible(c) && (d.Back || rpm.Within(updates, c)) })
	if err != nil || len(rest) == 0 {
		return wanted, err
	}
	inStream, err := d.query(ctx, offered, "--disableexcludes=all")
	held, _ := rpm.Best(offered, func(c api.PackageChange) bool { return inStream(c) && patchset.Has(rest, c) })
	for _, c := range held {
		d.plan.KeepBack(c, api.KeptHold, "excluded on the machine: see dnf versionlock list, excludepkgs, and the priorities of its repositories")
	}
	return wanted, err
}

// query returns a function that reports whether dnf sees one of the given packages.
func (d *job) query(ctx context.Context, packages []api.PackageChange, options ...string) (func(api.PackageChange) bool, error) {
	text, err := d.ask(ctx, slices.Concat(options, []string{"repoquery", formatSpec}, specs(packages))...)
	found := strings.Fields(text)
	return func(c api.PackageChange) bool { return slices.Contains(found, rpm.Spec(c)) }, err
}

// Simulate implements rpm.Solver.
func (d *job) Simulate(ctx context.Context, wanted []api.PackageChange, erase bool) ([]api.PackageChange, string, error) {
	output := &process.Tail{}
	text, err := process.Ask(ctx, process.Question{
		Argv: append(d.argv(d.proxy, "--assumeno"), d.upgrade(wanted, erase)...), Env: env, Codes: []int{dnfDeclined}, Timeout: patchset.FetchTime, Err: output,
	})
	if err != nil {
		return nil, "", err
	}
	changes := parseTable(text)
	_, problem, _ := strings.Cut(output.String(), "\n Problem")
	_, problem, _ = strings.Cut(problem, ":")
	if len(changes) == 0 && problem == "" && !strings.Contains(text, "Nothing to do") && !strings.Contains(output.String(), "No packages marked") { // the exit code does not tell these cases apart
		return nil, "", fmt.Errorf("dnf has no plan: %s", strings.TrimSpace(output.String()))
	}
	return changes, strings.Join(strings.Fields(strings.ReplaceAll(problem, "Operation aborted.", "")), " "), checkTable(text, changes)
}

// Fetch implements rpm.Solver.
func (d *job) Fetch(ctx context.Context, out io.Writer) error {
	return d.run(ctx, out, append([]string{"--downloadonly"}, d.upgrade(d.plan.Wanted, d.plan.Erase)...)...)
}

// Command implements packages.Patcher.
func (m *Manager) Command(of *patchset.Job, scriptTime time.Duration) (transaction.Command, error) {
	plan, err := of.Plan()
	if err != nil || len(plan.Wanted) == 0 { // without package names, dnf would upgrade everything
		return transaction.Command{}, err
	}
	d := &job{Job: of, plan: plan}
	return transaction.Command{Argv: append(d.argv("--assumeyes", "--quiet", "--cacheonly"), d.upgrade(plan.Wanted, plan.Erase)...), Timeout: scriptTime}, nil
}

func (d *job) run(ctx context.Context, out io.Writer, args ...string) error {
	err := process.Run(ctx, process.Command{Argv: append(d.argv("--assumeyes", "--quiet", d.proxy), args...), Env: env, Timeout: patchset.FetchTime, Out: out})
	if err != nil {
		return errors.Join(err, d.keys)
	}
	return nil
}

func (d *job) ask(ctx context.Context, args ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: append(d.argv("--assumeyes", "--quiet", d.proxy), args...), Env: env, Codes: []int{dnfUpdates}, Timeout: patchset.FetchTime})
}

// argv returns a call of dnf that sees the frozen repositories only. The machine's own
// configuration stays in force: its keys, and what it excludes. Of dnf's plugins, only that
// which locks versions is started.
func (d *job) argv(args ...string) []string {
	return slices.Concat([]string{
		"dnf", "--color=never", "--disableplugin=*", "--enableplugin=versionlock",
		"--setopt=cachedir=" + filepath.Join(d.Dir, dirCache), "--setopt=install_weak_deps=0", "--setopt=clean_requirements_on_remove=0",
		"--setopt=zchunk=0", "--setopt=deltarpm=0", "--setopt=retries=1", "--setopt=*.metalink=", "--setopt=*.mirrorlist=",
		"--setopt=*.skip_if_unavailable=0", fmt.Sprintf("--setopt=*.timeout=%d", int(patchset.FetchTime.Seconds())),
	}, d.plan.Options, args)
}

// upgrade returns the arguments that install the wanted versions. dnf itself adds new packages and
// removes replaced ones.
func (d *job) upgrade(wanted []api.PackageChange, erase bool) []string {
	options, verb := []string{"--nobest"}, "upgrade"
	if erase {
		options = []string{"--best", "--allowerasing"}
	}
	if d.Back {
		verb = "downgrade"
	}
	return slices.Concat(options, []string{verb}, specs(wanted))
}

func specs(packages []api.PackageChange) (out []string) {
	for _, c := range packages {
		out = append(out, rpm.Spec(c))
	}
	return out
}
