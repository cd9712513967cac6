package install

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/soak"
	"redflag/agent/host/versions"
	"redflag/agent/install/checks"
	"redflag/agent/packages/dpkg"
	"redflag/api"
)

// verifyTime is the time limit for a bundle's verify script during the soak (the observation after an install).
const verifyTime = time.Minute

// HealthCheckFunc returns a function that runs the health checks of an installed version, and the verify step of a bundle. The function
// is cheap enough to call often: unlike CheckInstalled, it reads the version's files only once.
func (e *Engine) HealthCheckFunc(r versions.Record, log hclog.Logger) func(context.Context) error {
	job := &Job{Progress: Progress{New: r}, Log: log, soaks: true}
	how, _ := e.installer(job) // for an unknown install type, only the health checks run
	wanted := checksOf(how, job)
	return func(ctx context.Context) error {
		job.Out.Reset()
		err := checks.Run(ctx, wanted, &job.Out)
		if bundle, ok := how.(*execInstaller); ok && err == nil {
			ctx, cancel := context.WithTimeout(ctx, verifyTime)
			defer cancel()
			err = bundle.run(ctx, job, "verify")
		}
		return e.withOutput(job, err)
	}
}

// Own returns the services and containers that belong to an installed version: those that it restarts or checks, the units of
// its Debian package, and the containers of its Compose project.
func (e *Engine) Own(ctx context.Context, r versions.Record) *soak.Own {
	job := &Job{Progress: Progress{New: r}}
	own := &soak.Own{Artifact: r.Name, CheckWithin: job.CheckWithin()}
	for _, name := range slices.Concat(r.Install.Services(), api.CheckedServices(job.Spec().Checks)) {
		own.Units = append(own.Units, unitOf(name))
	}
	how, _ := e.installer(job)
	if deb, ok := how.(*debInstaller); ok {
		own.Units = append(own.Units, deb.units(ctx, r)...)
	}
	return own
}

// units returns the services that an installed package defines. It returns none if dpkg does not answer.
func (d *debInstaller) units(ctx context.Context, r versions.Record) (all []string) {
	control, err := dpkg.ReadControl(ctx, d.file(r))
	if err != nil {
		return nil
	}
	installed, err := d.database().Package(ctx, control.Package, control.Architecture)
	if err != nil {
		return nil
	}
	files, _ := d.database().Files(ctx, installed)
	for _, file := range files {
		dir, name := path.Split(file)
		if dir == "/etc/init.d/" || (strings.HasSuffix(dir, "/systemd/system/") && strings.HasSuffix(name, ".service")) {
			all = append(all, unitOf(name))
		}
	}
	return all
}

// PackagesAreWhole reports whether the package manager that installs a type of payload has no work half done. It is true for
// a type that uses none.
func (e *Engine) PackagesAreWhole(ctx context.Context, kind api.InstallType) bool {
	if kind == api.InstallDeb {
		return dpkg.Database{Args: e.Host.Dpkg}.Problem(ctx) == ""
	}
	if kind != api.InstallPatches || e.Host.Machine.Manager() == nil {
		return true
	}
	broken, waiting, err := e.Host.Machine.Manager().Unfinished(ctx)
	return err == nil && len(broken)+len(waiting) == 0
}
