package install

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/versions"
	"redflag/agent/install/checks"
)

// verifyTime is the time limit for a bundle's verify script during the soak (the observation after an install).
const verifyTime = time.Minute

// HealthCheckFunc returns a function that runs the health checks of an installed version, and the verify step of a bundle. The function
// is cheap enough to call often: unlike CheckInstalled, it reads the version's files only once.
func (e *Engine) HealthCheckFunc(r versions.Record, log hclog.Logger) func(context.Context) error {
	job := &Job{Progress: Progress{New: r}, Log: log}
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
