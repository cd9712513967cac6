package checks

import (
	"context"
	"errors"
	"io"

	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/mgr"

	"redflag/agent/host/process"
)

func runLine(ctx context.Context, line string, out io.Writer) error {
	return process.Run(ctx, process.Command{Argv: []string{"cmd.exe", "/d", "/s", "/c"}, RawArgs: `"` + line + `"`, Timeout: timeout, Out: out})
}

// checkService returns an error unless the Windows service control manager reports the named service as running.
func checkService(_ context.Context, name string, _ io.Writer) error {
	manager, err := mgr.Connect()
	if err != nil {
		return err
	}
	defer manager.Disconnect() //nolint:errcheck // nothing was changed
	service, err := manager.OpenService(name)
	if err != nil {
		return err
	}
	defer service.Close()
	status, err := service.Query()
	if err == nil && status.State != svc.Running {
		return errors.New("the service is not running")
	}
	return err
}
