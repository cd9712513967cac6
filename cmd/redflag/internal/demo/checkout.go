package demo

import (
	"context"
	"path/filepath"
	"runtime"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
)

// The checkout is a small program whose health check runs it. The payload cannot play that part, because it may be any
// file. The program's lines mean the same to sh and to cmd.exe.
const (
	checkout = "checkout"

	// crashReport is the file that the bad version leaves in an agent's directory when it runs.
	crashReport = "checkout.crash"

	goodVersion = "2.0.0"
	goodProgram = "echo ready for customers\n"
	badVersion  = "2.1.0"
	badProgram  = "echo crashed>" + crashReport + "\necho cannot read the price list\nexit 1\n"
)

// The time within which the health check must pass. A good version ends the wait at once, also on a busy machine.
const (
	goodCheckWithin = time.Minute
	badCheckWithin  = 2 * time.Second
)

// publishCheckout publishes a version of the program, and signs its health check with it.
func (m *Mesh) publishCheckout(ctx context.Context, version, program string, checkWithin time.Duration) (api.Artifact, error) {
	file, run := checkout+".sh", "sh "
	if runtime.GOOS == "windows" {
		file, run = checkout+".cmd", "call "
	}
	path := filepath.Join(m.Dir, file)
	if err := durable.WriteFile(path, []byte(program), 0o600); err != nil {
		return api.Artifact{}, err
	}
	// A check runs in the working directory of its agent, which in the demo is the data directory.
	check := api.HealthCheck{Kind: api.CheckCommand, Target: run + filepath.Join(installedDir(checkout), file)}
	return m.publish(ctx, path, checkout, version, &api.Install{Checks: []api.HealthCheck{check}, CheckWithin: api.Duration(checkWithin)})
}
