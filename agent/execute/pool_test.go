//go:build linux

package execute

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"redflag/agent/host/system"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/agent/packages/apt"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// poolMachine returns a box's machine with a package manager that installs from the directory pool
// with dpkg, and plans nothing. Tests that kill an agent a hundred times have no time for apt.
func poolMachine(b installtest.Box) *packages.Machine {
	s := &system.System{Dpkg: b.DpkgArgs()}
	manager := packages.Apt(s)
	manager.Patcher = pool{apt.New(s), b.Path("pool")}
	return packages.With(s, manager)
}

type pool struct {
	*apt.Manager
	dir string
}

func (p pool) file(c api.PackageChange) string {
	return filepath.Join(p.dir, c.Name+"_"+c.Version+".deb")
}

// Prepare implements packages.Patcher.
func (p pool) Prepare(ctx context.Context, job *patchset.Job, _ io.Writer) (*patchset.Plan, error) {
	installed, err := dpkg.Database{Args: p.Dpkg}.Packages(ctx)
	if err != nil {
		return nil, err
	}
	plan := &patchset.Plan{}
	for _, have := range installed {
		for _, x := range job.Set.Packages {
			c := api.PackageChange{Name: x.Name, Arch: x.Arch, Installed: have.Version, Version: x.Version}
			if _, err := os.Stat(p.file(c)); err == nil && have.Name == x.Name && have.Version != x.Version {
				plan.Changes = append(plan.Changes, c)
			}
		}
	}
	return plan, job.Keep(plan)
}

// Command implements packages.Patcher.
func (p pool) Command(job *patchset.Job, scriptTime time.Duration) (transaction.Command, error) {
	plan, err := job.Plan()
	if err != nil || len(plan.Changes) == 0 {
		return transaction.Command{}, err
	}
	c := p.Finish(scriptTime)
	c.Argv = append(append([]string{"dpkg"}, p.Dpkg...), "--force-downgrade", "--install")
	for _, change := range plan.Changes {
		c.Argv = append(c.Argv, p.file(change))
	}
	return c, nil
}
