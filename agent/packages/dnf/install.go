package dnf

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

const (
	dirCache = "cache"
	// dirState replaces the directory in which dnf 5 has its lock, for calls that install nothing.
	dirState = "state"
	// withFiles makes dnf read the lists of files, as it always did before 4.19. A dependency on a file may need them.
	withFiles = "--setopt=optional_metadata_types=filelists"
	// formatSpec has dnf print packages as rpm.Spec does.
	formatSpec = "--queryformat=%{name}-%{evr}.%{arch}\n"
)

// env keeps dnf from bypassing the proxy that serves the frozen repositories.
var env = []string{"no_proxy=", "NO_PROXY="}

// wideLines keeps dnf 5 from cutting the lines of rpm and of scripts.
var wideLines = []string{"FORCE_COLUMNS=250"}

// job installs a patch set with dnf. It implements rpm.Solver.
type job struct {
	*patchset.Job
	*dialect

	plan  *patchset.Plan
	proxy string // the dnf option that names the proxy
	keys  error  // why keys of repositories are missing
}

// Prepare implements packages.Patcher.
func (m *Manager) Prepare(ctx context.Context, of *patchset.Job, _ io.Writer) (*patchset.Plan, error) {
	d := &job{Job: of, dialect: m.dialect(ctx), plan: &patchset.Plan{}}
	if !of.DryRun && !of.Ahead && !of.Back {
		if err := d.findDuplicates(ctx); err != nil {
			return nil, err
		}
	}
	rpm.GiveCached(ctx, of, m.cache(ctx), m.AgentLists)
	return d.plan, rpm.Prepare(ctx, of, d.plan, d, rpm.Repositories(ctx, m.System, d.folders))
}

// findDuplicates notes approved versions that are installed alongside the versions they replace: rpm
// was interrupted, and has not run all scripts. dnf sees nothing to do for them.
func (d *job) findDuplicates(ctx context.Context) error {
	text, err := process.Ask(ctx, process.Question{Argv: d.planning("--quiet", "--disablerepo=*", "repoquery", "--duplicates", formatSpec)})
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
	if d.Confined {
		d.plan.Options = append(d.plan.Options, "--setopt=gpgcheck=1", "--setopt=localpkg_gpgcheck=1")
	}
	for _, r := range repositories {
		d.plan.Options = append(d.plan.Options, "--repo="+r.ID, "--setopt="+r.ID+".baseurl="+rpm.FrozenURL(r.ID))
		if d.Confined {
			d.plan.Options = append(d.plan.Options, "--setopt="+r.ID+".gpgcheck=1")
		}
		keys, problem := r.FetchKeys(ctx, d.Dir)
		if d.keys = errors.Join(d.keys, problem); keys != "" {
			d.plan.Options = append(d.plan.Options, "--setopt="+r.ID+".gpgkey="+keys)
		}
	}
	return d.run(ctx, out, d.planning("makecache"))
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
	inStream, err := d.query(ctx, offered, d.noExcludes...)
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
		Argv: append(d.planning(d.proxy, "--assumeno"), d.upgrade(wanted, erase)...), Env: env, Codes: []int{dnfDeclined}, Timeout: patchset.FetchTime, Err: output,
	})
	if err != nil {
		return nil, "", err
	}
	changes, problem := parseTable(text), d.problemIn(output.String())
	if strings.Contains(problem, "nothing provides /") && !slices.Contains(d.plan.Options, withFiles) {
		d.plan.Options = append(d.plan.Options, withFiles)
		return d.Simulate(ctx, wanted, erase)
	}
	if len(changes) == 0 && problem == "" && !strings.Contains(text, "Nothing to do") && !strings.Contains(output.String(), "No packages marked") { // the exit code does not tell these cases apart
		return nil, "", fmt.Errorf("dnf has no plan: %s", strings.TrimSpace(output.String()))
	}
	return changes, problem, checkTable(text, changes)
}

var (
	problemStart = regexp.MustCompile(`(?m)^ ?Problem[ \d]*:`)
	// problemEnd matches what dnf 5 prints after the problems.
	problemEnd = regexp.MustCompile(`(?m)^(Total size of|After this operation|You can try to add)`)
)

// problemIn returns dnf's explanation of why it skips packages in one line, or "".
func (d *dialect) problemIn(output string) string {
	parts := problemStart.Split(output, 2)
	if len(parts) < 2 {
		return ""
	}
	return strings.Join(strings.Fields(strings.ReplaceAll(problemEnd.Split(parts[1], 2)[0], d.aborted, "")), " ")
}

// Fetch implements rpm.Solver.
func (d *job) Fetch(ctx context.Context, out io.Writer) error {
	call, how := d.argv, d.fetch
	if d.Ahead { // it must neither wait for another dnf nor need room for the install; the later job checks the signatures
		call, how = d.planning, []string{"--downloadonly"}
	}
	return d.run(ctx, out, call(slices.Concat(d.upgrade(d.plan.Wanted, d.plan.Erase), how)...))
}

// FetchRepeats implements rpm.Solver.
func (d *job) FetchRepeats(ctx context.Context, out io.Writer) error {
	return d.run(ctx, out, d.argv(slices.Concat(d.reinstall(), d.fetch)...))
}

// Command implements packages.Patcher.
func (m *Manager) Command(of *patchset.Job, scriptTime time.Duration) (transaction.Command, error) {
	plan, err := of.Plan()
	if err != nil {
		return transaction.Command{}, err
	}
	d := &job{Job: of, dialect: m.dialect(context.Background()), plan: plan}
	options := append([]string{"--assumeyes", "--cacheonly", "--setopt=keepcache=1"}, d.showScripts...)
	var calls [][]string
	if len(plan.Wanted) > 0 { // without package names, dnf would upgrade everything
		calls = append(calls, append(d.argv(options...), d.upgrade(plan.Wanted, plan.Erase)...))
	}
	if len(plan.Repeats) > 0 {
		calls = append(calls, append(d.argv(options...), d.reinstall()...))
	}
	return transaction.InTurn(calls, wideLines, scriptTime), nil
}

// reinstall returns the arguments that install the plan's repeats.
func (d *job) reinstall() []string { return append([]string{"reinstall"}, specs(d.plan.Repeats)...) }

func (d *job) run(ctx context.Context, out io.Writer, argv []string) error {
	err := process.Run(ctx, process.Command{Argv: append(argv, "--assumeyes", "--quiet", d.proxy), Env: env, Timeout: patchset.FetchTime, Out: out})
	if err != nil {
		return errors.Join(err, d.keys)
	}
	return nil
}

func (d *job) ask(ctx context.Context, args ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: append(d.planning("--assumeyes", "--quiet", d.proxy), args...), Env: env, Codes: []int{dnfUpdates}, Timeout: patchset.FetchTime})
}

// argv returns a call of dnf that sees the frozen repositories only. The machine's own
// configuration stays in force: its keys, its version locks, and what it excludes.
func (d *job) argv(args ...string) []string {
	return slices.Concat([]string{
		"dnf", "--setopt=color=never", "--setopt=cachedir=" + filepath.Join(d.Dir, dirCache),
		"--setopt=install_weak_deps=0", "--setopt=clean_requirements_on_remove=0",
		"--setopt=zchunk=0", "--setopt=retries=1", "--setopt=*.metalink=", "--setopt=*.mirrorlist=",
		"--setopt=*.skip_if_unavailable=0", fmt.Sprintf("--setopt=*.timeout=%d", int(patchset.FetchTime.Seconds())),
	}, d.noPlugins, d.plan.Options, args)
}

// planning is argv for a call that installs nothing, and so need not wait for another dnf.
func (d *job) planning(args ...string) []string {
	if d.dialect == dnf5 {
		args = append([]string{"--setopt=persistdir=" + filepath.Join(d.Dir, dirState)}, args...)
	}
	return d.argv(args...)
}

// upgrade returns the arguments that install the wanted versions. dnf itself adds new packages and
// removes replaced ones.
func (d *job) upgrade(wanted []api.PackageChange, erase bool) []string {
	options, verb := []string{"--setopt=best=0"}, "upgrade"
	if erase {
		options = []string{"--setopt=best=1", "--allowerasing"}
	}
	if d.Back {
		verb = "downgrade"
	}
	return slices.Concat([]string{verb}, options, specs(wanted))
}

func specs(packages []api.PackageChange) (out []string) {
	for _, c := range packages {
		out = append(out, rpm.Spec(c))
	}
	return out
}
