package agent

import (
	"context"
	"os"
	"strings"

	"redflag/agent/fetch"
	"redflag/agent/fetch/swarm"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
)

// followPackages makes package managers use the agent, or not, as the setting agent.packages says, until
// ctx ends. The machine's owner has to allow that with --os-updates. A new binary enables it
// again, because package managers start the binary that enabled it.
func (a *Agent) followPackages(ctx context.Context, machine *packages.Machine, limits *swarm.Limits) error {
	last := api.PackagesAsIs
	for range backoff.Rounds(ctx, 0, limits.Applied()) {
		want := limits.Settings().Get(api.SettingAgentPackages)
		if want == last {
			continue
		}
		last = want
		if !a.cfg.OSUpdates && want != api.PackagesAsIs {
			a.log.Warn("setting ignored: the machine's agent would have to run with --os-updates", "setting", string(api.SettingAgentPackages))
			continue
		}
		if err := a.switchPackages(ctx, machine, want); err != nil {
			a.log.Warn("package managers not configured", "setting", string(api.SettingAgentPackages), "value", want, telemetry.KeyError, err)
		}
	}
	return nil
}

func (a *Agent) switchPackages(ctx context.Context, machine *packages.Machine, want string) (err error) {
	switch want {
	case api.PackagesOn:
		exe := a.cfg.Executable
		if exe == "" {
			if exe, err = os.Executable(); err != nil {
				return err
			}
		}
		managers, err := machine.Enable(ctx, exe, fetch.Socket(a.cfg.DataDir))
		if err != nil {
			return err
		}
		for _, m := range managers {
			if m.Bypass != "" {
				a.log.Warn("package manager fetches packages by itself, except in patch sets", "managers", m.Name, "reason", m.Bypass)
			} else {
				a.log.Info("package managers fetch packages by the agent", "managers", m.Name)
			}
		}
	case api.PackagesOff:
		managers, err := machine.Disable()
		if err != nil {
			return err
		}
		if len(managers) > 0 {
			a.log.Info("package managers fetch packages by themselves", "managers", strings.Join(managers, " "))
		}
	}
	return nil
}
