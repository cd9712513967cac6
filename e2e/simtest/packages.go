package simtest

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/fetch"
	"redflag/agent/fetch/local"
	"redflag/agent/packages"
	"redflag/agent/packages/lists"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/wire/ownversion"
	"redflag/p2p/contentstore"
	"redflag/trust"
)

const (
	arch = "amd64"
	// sourceURL is the package source of all machines. Nothing answers there before Fleet.Serve.
	sourceURL = "http://" + SourceIP + "/debian"
	// SourceIP is the host of that source.
	SourceIP = "127.72.9.1"
	// VendorIP is the host of a second source, from which the node may not fetch. See Source.UseVendor.
	VendorIP = "127.72.9.2"
	// commonIndex is that of the sets of Fleet.Publish. Machines of all releases have it.
	commonIndex = sourceURL + "/InRelease"
	// byCommand is the option of a plan that a command has asked for. Any other plan undoes a failed install.
	byCommand = "by-command"
)

// PackageNames are the packages that each machine has, at first in version 1.
var PackageNames = []string{"curl", "openssl", "sudo", "tzdata"}

func (f *Fleet) baseSystem() map[string]string {
	all := map[string]string{}
	for _, name := range f.PackageNames {
		all[name] = "1"
	}
	return all
}

// Older reports whether a version of a bundle or a package is lower than another. No version is the lowest.
func Older(version, than string) bool {
	order, err := trust.CompareVersions(version, than)
	return (err == nil && order < 0) || (version == "" && than != "")
}

// manager is the package manager of a machine. Its packages have no dependencies and no files.
type manager struct {
	packages.Scanner // an agent that calls anything else fails the test
	packages.Fetcher
	packages.Patcher
	*boot
}

// newManager returns the package manager of a machine for one boot.
func newManager(b *boot) *packages.Manager {
	m := &manager{boot: b}
	return &packages.Manager{Program: m, Lister: m, Scanner: m, Fetcher: m, Patcher: m}
}

func (*manager) Name() string                             { return "apt" }
func (*manager) Present() bool                            { return true }
func (*manager) SelfUpgrades(context.Context) string      { return "" }
func (*manager) Cause(string) (api.ErrorClass, string)    { return "", "" }
func (*manager) Finish(time.Duration) transaction.Command { return transaction.Command{} }

func (*manager) Simulate(_ context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	return updates, nil
}

func (*manager) Blame(context.Context, *patchset.Job, string, bool) ([]patchset.Fault, error) {
	return nil, nil
}

func (*manager) Unfinished(context.Context) (broken, waiting []api.PackageChange, err error) {
	return nil, nil, nil
}

func (m *manager) Lists(context.Context) ([]lists.Source, error) {
	return []lists.Source{{Name: "main", URLs: []string{sourceURL}, Checked: time.Now(), Security: true, Error: m.fleet.sourceTrouble().rejected}}, nil
}

func (m *manager) RebootReason(context.Context) *string {
	r := m.Record()
	booted := r.Starts[len(r.Starts)-1]
	if c := r.last(api.PatchesArtifact, anyChange); c != nil && c.Reboots && c.Ended.After(booted) {
		return new(c.Release.String() + " needs it")
	}
	return new("")
}

func (m *manager) Locked() (locked *bool) {
	m.Machine.note(func(r *Record) { locked = new(r.Locked.Has(time.Now())) })
	return locked
}

func (m *manager) PackagesChanged() (at time.Time) {
	m.Machine.note(func(r *Record) {
		times := []time.Time{r.Set[len(r.Set)-1], r.Edited}
		if c := r.last(api.PatchesArtifact, anyChange); c != nil {
			times = append(times, c.Began, c.Ended, c.Undone)
		}
		at = slices.MaxFunc(times, time.Time.Compare)
	})
	return at
}

func (m *manager) Packages(context.Context) (all []api.Package, _ error) {
	have := m.Record().Packages
	for _, name := range slices.Sorted(maps.Keys(have)) {
		all = append(all, api.Package{Kind: api.PackageDeb, Name: name, Version: have[name], Arch: arch})
	}
	return all, nil
}

func (m *manager) Prepare(ctx context.Context, job *patchset.Job, _ io.Writer) (*patchset.Plan, error) {
	r := m.Record()
	offered := false
	for _, index := range job.Set.Indexes {
		if url := index.Origins[0]; url != commonIndex && url != indexURL(r.Source) {
			continue
		}
		offered = true
		for _, list := range index.Lists {
			if err := m.fetch(ctx, job.Socket, list); err != nil {
				return nil, err
			}
		}
	}
	plan := &patchset.Plan{}
	if job.BeforeRepair != nil {
		plan.Options = []string{byCommand}
	}
	for _, p := range job.Set.Packages {
		available := job.Back || (offered && Package{p.Name, p.Version}.OS() == r.Source)
		switch c := (api.PackageChange{Name: p.Name, Arch: arch, Installed: r.Packages[p.Name], Version: p.Version}); {
		case c.Installed == c.Version || c.Installed == "" || !available:
		case job.Excludes(c) && Older(c.Installed, c.Version):
			plan.KeepExcluded(c)
		case slices.Contains(r.Pinned, c.Name):
			plan.KeepBack(c, api.KeptHold, "it is on hold")
		case job.Back || Older(c.Installed, c.Version):
			plan.Changes = append(plan.Changes, c)
			plan.Undo = append(plan.Undo, patchset.Inverse(c))
		default:
			plan.KeepNewer(c)
		}
	}
	return plan, job.Keep(plan)
}

// Fetch asks the agent's mirror for a file, as a package manager does, and returns when the mirror has it.
func (m *Machine) Fetch(ctx context.Context, c api.Content) error {
	return m.fetch(ctx, fetch.Socket(m.Config.DataDir), c)
}

func (m *Machine) fetch(ctx context.Context, socket string, c api.Content) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return m.Host.DialContext(ctx, "unix", socket)
	}
	agent := api.MemberClient(&http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}, "http://agent")
	_, err := contentstore.Await(ctx, agent, local.Request{Content: c, Direct: true}, time.Minute, func(int64) {})
	return err
}

func (m *manager) Observe(_ context.Context, job *patchset.Job) (*api.PatchResult, error) {
	plan, err := job.Plan()
	if err != nil {
		return nil, err
	}
	have := m.Record().Packages
	return plan.Observe(func(c api.PackageChange) (string, bool) { return have[c.Name], have[c.Name] == c.Version }), nil
}

// Command installs the plan itself, and leaves no program to run.
func (m *manager) Command(job *patchset.Job, _ time.Duration) (none transaction.Command, _ error) {
	plan, err := job.Plan()
	if err != nil || len(plan.Changes) == 0 {
		return none, err
	}
	apply := func(r *Record) {
		for _, c := range plan.Changes {
			r.Packages[c.Name] = c.Version
		}
	}
	version, _, _ := strings.Cut(filepath.Base(filepath.Dir(job.File)), "~")
	version, _ = ownversion.SetAfter(version)
	set := m.fleet.adopt(version, job.Set)
	r := m.Record()
	last := r.last(api.PatchesArtifact, anyChange)
	c := Change{Release: set, Rollback: true}
	if job.Back {
		c.Reboots = r.last(api.PatchesArtifact, func(c *Change) bool { return c.Release == set && c.Reboots }) != nil
	} else {
		c = m.fleet.install(set, r.Name, plan.Changes)
	}
	c.OS = r.OS
	interrupted := last != nil && last.Ended.Sub(last.Began) < InstallTime
	c.Resumed = interrupted && last.Release == set && last.Rollback == c.Rollback
	if job.Back && !c.Resumed && !slices.Contains(plan.Options, byCommand) {
		return none, m.undo(api.PatchesArtifact, apply)
	}
	return none, m.change(c, apply)
}
