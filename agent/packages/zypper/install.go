package zypper

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// Directories of a job.
const (
	dirRepos = "repos"
	dirCache = "cache"
)

// env keeps zypper from starting the plugin, because the packages are fetched already, and has
// it wait for another zypper.
var env = []string{envJob + "=1", fmt.Sprint("ZYPP_LOCK_TIMEOUT=", patchset.LockTime.Seconds())}

// longestWait is the highest timeout that zypper accepts, in seconds. The proxy sends nothing until it has the whole file.
const longestWait = 3600

// failures are the exit codes with which zypper describes why it has no plan.
var failures = []int{4, 8, 104}

// job installs a patch set with zypper. It implements rpm.Solver.
type job struct {
	*patchset.Job

	plan *patchset.Plan
}

// Prepare implements packages.Patcher.
func (m *Manager) Prepare(ctx context.Context, of *patchset.Job, _ io.Writer) (*patchset.Plan, error) {
	z := &job{Job: of, plan: &patchset.Plan{}}
	if !of.DryRun && !of.Ahead && !of.Back {
		if err := z.findDuplicates(ctx); err != nil {
			return nil, err
		}
	}
	rpm.GiveCached(ctx, of, m.cached("raw"), filepath.Join(m.AgentLists, "raw"))
	return z.plan, rpm.Prepare(ctx, of, z.plan, z, rpm.Repositories(ctx, m.System, folders))
}

// Use implements rpm.Solver.
func (z *job) Use(ctx context.Context, repositories []rpm.Repository, proxy string, out io.Writer) error {
	if err := z.write(repositories, proxy); err != nil {
		return err
	}
	// "refresh" would run the machine's plugin services. Any query fetches the lists that the cache lacks.
	cache := filepath.Join(z.Dir, dirCache)
	if err := errors.Join(os.RemoveAll(filepath.Join(cache, "raw")), os.RemoveAll(filepath.Join(cache, "solv"))); err != nil {
		return err
	}
	err := z.run(ctx, out, "list-updates")
	for _, r := range repositories {
		if err == nil && !exists(filepath.Join(cache, "solv", r.ID, "solv")) {
			err = fmt.Errorf("zypper has not read the repository %s", r.ID)
		}
	}
	return err
}

// write writes a .repo file for each frozen repository. The signature settings in the machine's own
// file stay in force, but the packages of a confined set always need a signature.
func (z *job) write(repositories []rpm.Repository, proxy string) error {
	dir := filepath.Join(z.Dir, dirRepos)
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	at, err := url.Parse(proxy)
	if err != nil {
		return err
	}
	for _, r := range repositories {
		var text bytes.Buffer
		fmt.Fprintf(&text, "[%s]\nname=%s\nenabled=1\nautorefresh=1\nbaseurl=%s/?proxy=%s&proxyport=%s&timeout=%d\n", r.ID, r.ID, rpm.FrozenURL(r.ID), at.Hostname(), at.Port(), longestWait)
		for _, key := range []string{"gpgcheck", "repo_gpgcheck", "pkg_gpgcheck", "gpgkey", "priority"} {
			value := r.Value(key)
			if z.Confined && key == "repo_gpgcheck" {
				value = cmp.Or(value, r.Value("gpgcheck")) // the index is checked as before
			} else if z.Confined && strings.HasSuffix(key, "gpgcheck") {
				value = "1"
			}
			if value != "" {
				fmt.Fprintf(&text, "%s=%s\n", key, value)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, r.ID+".repo"), text.Bytes(), 0o600); err != nil { // gpgkey may have a token
			return err
		}
	}
	return nil
}

// Choose implements rpm.Solver. A version of another vendor, or of a repository with a lower
// priority, is for other machines.
func (z *job) Choose(ctx context.Context, offered []api.PackageChange) ([]api.PackageChange, error) {
	a, err := z.ask(ctx, "list-updates")
	if err != nil {
		return nil, err
	}
	updates := a.updates()
	wanted, rest := rpm.Best(offered, func(c api.PackageChange) bool { return z.Back || rpm.Within(updates, c) })
	for _, c := range rest { // the list also lacks updates that are locked, or that conflict with a package
		_, problem, err := z.Simulate(ctx, []api.PackageChange{c}, false)
		switch {
		case err != nil:
			return nil, err
		case strings.Contains(problem, "remove lock"):
			z.plan.KeepBack(c, api.KeptHold, "it or a package that it needs is locked on the machine: see zypper locks")
		case problem != "" && !strings.Contains(problem, "vendor"):
			wanted = append(wanted, c)
		}
	}
	return wanted, nil
}

// Simulate implements rpm.Solver.
func (z *job) Simulate(ctx context.Context, wanted []api.PackageChange, erase bool) (changes []api.PackageChange, problem string, err error) {
	a, err := z.ask(ctx, z.install(wanted, erase, "--dry-run")...)
	if err != nil {
		return nil, "", err
	}
	if changes = a.changes(); len(changes) > 0 {
		return changes, "", nil
	}
	if problem = strings.Join(strings.Fields(a.Problem), " "); problem == "" && len(a.Messages) > 0 {
		problem = a.Messages[len(a.Messages)-1]
	}
	return nil, problem, nil
}

// Fetch implements rpm.Solver.
func (z *job) Fetch(ctx context.Context, out io.Writer) error {
	return z.run(ctx, out, z.install(z.plan.Wanted, z.plan.Erase, "--download-only")...)
}

// FetchRepeats implements rpm.Solver.
func (z *job) FetchRepeats(ctx context.Context, out io.Writer) error {
	return z.run(ctx, out, z.install(z.plan.Repeats, false, "--force", "--download-only")...)
}

func (z *job) ask(ctx context.Context, args ...string) (*answer, error) {
	text, err := process.Ask(ctx, process.Question{Argv: append(z.argv("--xmlout"), args...), Env: env, Codes: failures, Timeout: patchset.FetchTime})
	if err != nil {
		return nil, err
	}
	return parse(text)
}

// install returns the arguments that install the wanted versions. zypper itself adds and removes
// other packages as needed.
func (z *job) install(wanted []api.PackageChange, erase bool, options ...string) []string {
	args := append([]string{"install", "--no-recommends"}, options...)
	if erase {
		args = append(args, "--force-resolution")
	}
	if z.Back {
		args = append(args, "--oldpackage")
	}
	for _, p := range wanted {
		args = append(args, p.Name+"."+p.Arch+"="+p.Version)
	}
	return args
}

// argv returns a zypper command line that sees only the frozen repositories. Without --no-refresh, the
// machine's services would add their live repositories to these.
func (z *job) argv(args ...string) []string {
	return append([]string{
		"zypper", "--non-interactive", "--no-refresh", "--reposd-dir", filepath.Join(z.Dir, dirRepos), "--cache-dir", filepath.Join(z.Dir, dirCache),
	}, args...)
}

func (z *job) run(ctx context.Context, out io.Writer, args ...string) error {
	return process.Run(ctx, process.Command{Argv: z.argv(args...), Env: env, Timeout: patchset.FetchTime, Out: out})
}

// Command implements packages.Patcher.
func (m *Manager) Command(of *patchset.Job, scriptTime time.Duration) (transaction.Command, error) {
	z := &job{Job: of}
	plan, err := of.Plan()
	if err != nil {
		return transaction.Command{}, err
	}
	var calls [][]string
	if len(plan.Changes) > 0 {
		calls = append(calls, z.argv(z.install(plan.Wanted, plan.Erase)...))
	}
	if len(plan.Repeats) > 0 {
		calls = append(calls, z.argv(z.install(plan.Repeats, false, "--force")...))
	}
	return transaction.InTurn(calls, env, scriptTime), nil
}
