package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
)

// The configuration inherits the access list of its directory: the system and administrators.
const (
	configDirMode = 0o700
	configMode    = 0o644
)

// ConfigFile returns the path of the service's configuration.
func ConfigFile() string {
	return filepath.Join(cmp.Or(os.Getenv("ProgramData"), `C:\ProgramData`), "RedFlag", "agent.yaml")
}

// Install makes this binary a service, and starts it. It replaces a service that exists.
func Install(ctx context.Context, o Options) (Result, error) {
	if o.Init != "" || o.Dir != "" {
		return Result{}, api.Errorf(api.CodeInvalid, "--init and --unit-dir are for Linux").WithHint("leave them out")
	}
	manager, err := mgr.Connect()
	if err != nil {
		return Result{}, api.Errorf(api.CodeDenied, "cannot manage services: %v", err).WithHint("run this in a terminal that was started with Run as administrator")
	}
	defer manager.Disconnect() //nolint:errcheck // all changes are made
	if err := writeConfig(o); err != nil {
		return Result{}, err
	}
	binary := filepath.Join(cmp.Or(os.Getenv("ProgramFiles"), `C:\Program Files`), "RedFlag", "redflag.exe")
	s, err := manager.OpenService(Name)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		s, err = manager.CreateService(Name, binary, mgr.Config{DisplayName: "RedFlag agent"})
	}
	if err != nil {
		return Result{}, fmt.Errorf("open the service: %w", err)
	}
	defer s.Close()
	if err := stop(ctx, s); err != nil {
		return Result{}, fmt.Errorf("stop the service: %w", err)
	}
	if err := errors.Join(copySelf(binary), describe(s, binary), registerEvents()); err != nil {
		return Result{}, fmt.Errorf("install the service: %w", err)
	}
	if o.NoStart {
		return Result{"installed the service " + Name, "sc.exe start " + Name}, nil
	}
	if _, err := os.Stat(ConfigFile()); err != nil {
		return Result{}, api.Errorf(api.CodeConflict, "the service %s is installed but not running: %s does not exist", Name, ConfigFile()).
			WithHint("run this command again with --node, --region and --token")
	}
	return Result{"the agent is running as the service " + Name, "Get-WinEvent -ProviderName " + Name + " -MaxEvents 20"}, s.Start()
}

// writeConfig keeps the data directory in the configuration too, because an upgrade of the MSI
// resets the command line of the service.
func writeConfig(o Options) error {
	if err := durable.MkdirAll(filepath.Dir(ConfigFile()), configDirMode); err != nil {
		return err
	}
	if err := configure(o.Config); err != nil || o.DataDir == "" {
		return err
	}
	dir, err := filepath.Abs(o.DataDir)
	if err != nil {
		return err
	}
	return configure(map[string]any{"data-dir": dir})
}

// RestartOther restarts or starts another service than the agent's. Windows stops no service while those that depend on it
// run, so they are restarted too.
func RestartOther(ctx context.Context, name string) error {
	manager, err := mgr.Connect()
	if err != nil {
		return err
	}
	defer manager.Disconnect() //nolint:errcheck // nothing is buffered
	s, err := manager.OpenService(name)
	if err != nil {
		return err
	}
	defer s.Close()
	dependents, err := s.ListDependentServices(svc.Active) // in the order in which to stop them
	if err != nil {
		return err
	}
	var all []*mgr.Service
	for _, dependent := range dependents {
		d, err := manager.OpenService(dependent)
		if err != nil {
			return err
		}
		defer d.Close()
		all = append(all, d)
	}
	all = append(all, s)
	for _, one := range all {
		err = errors.Join(err, stop(ctx, one))
	}
	for _, one := range slices.Backward(all) {
		err = errors.Join(err, one.Start())
	}
	return err
}

func stop(ctx context.Context, s *mgr.Service) error {
	ctx, cancel := context.WithTimeout(ctx, stopWait)
	defer cancel()
	for {
		status, err := s.Query()
		if err == nil && status.State == svc.Running {
			_, err = s.Control(svc.Stop)
		}
		if err != nil || status.State == svc.Stopped {
			return err
		}
		if !backoff.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// copySelf copies this binary to path. The system must not run a file that a user can replace,
// such as one in Downloads.
func copySelf(path string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	content, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	if there, _ := os.ReadFile(path); bytes.Equal(there, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, content, 0o755)
}

// describe configures Windows to start the service at boot, and to restart it after a failure.
func describe(s *mgr.Service, binary string) error {
	// UpdateConfig would also reset what an administrator has set, such as a delayed start.
	line := windows.StringToUTF16Ptr(`"` + binary + `" agent run-service`)
	err := windows.ChangeServiceConfig(s.Handle, windows.SERVICE_NO_CHANGE, mgr.StartAutomatic, mgr.ErrorNormal, line, nil, nil, nil, nil, nil, nil)
	if err != nil {
		return err
	}
	return s.SetRecoveryActions([]mgr.RecoveryAction{{Type: mgr.ServiceRestart, Delay: 5 * time.Second}}, 0)
}

// registerEvents lets the Event Viewer show the text of the service's events.
func registerEvents() error {
	if err := eventlog.Remove(Name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return eventlog.InstallAsEventCreate(Name, eventlog.Error|eventlog.Warning|eventlog.Info)
}
