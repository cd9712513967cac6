package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnInstallRestartsOnlyOrdinaryServices(t *testing.T) {
	for unit, valid := range map[string]bool{
		"shop": true, "shop.service": true, "getty@tty1.service": true, "php8.2-fpm": true,
		"": false, "--force": false, "*": false, "reboot.target": false, "systemd-reboot": false, "redflag-agent.service": false,
	} {
		require.Equal(t, valid, (&Install{Restart: []string{unit}}).Validate() == nil, unit)
	}
	require.Error(t, (&Install{Type: InstallPatches, Restart: []string{"shop"}}).Validate())
}

func TestWhatAUnitCheckRestarts(t *testing.T) {
	checks := []HealthCheck{{CheckTCP, "127.0.0.1:80"}}
	for _, unit := range []string{"shop.service", "shop", "printer", "shop.socket", "reboot.target", "RedFlag-Agent", "dbus.service"} {
		checks = append(checks, HealthCheck{CheckUnit, unit})
	}
	for _, kind := range InstallTypes {
		given := &Install{Type: kind, Checks: checks}
		signed := given.WithRestartOfChecked()
		require.Empty(t, given.Services(), "%s: what was signed without the mark keeps its meaning", kind)
		require.NoError(t, signed.validateRestart(), kind)
		require.True(t, signed.RestartChecked, kind)
		switch kind {
		case InstallFile, InstallArchive, InstallDeb, InstallExec:
			require.Equal(t, []string{"shop.service", "printer"}, signed.Services(), kind)
			require.Equal(t, []string{"shop.service"}, signed.Restart, "%s: printer may be a service of OpenRC or Windows", kind)
		case InstallModule:
			require.Equal(t, []string{"shop.service", "printer"}, signed.Services())
		case InstallPatches:
			require.Empty(t, signed.Services())
			signed.Confined = true
			require.NoError(t, signed.Validate())
		default:
			require.Empty(t, signed.Services(), kind)
		}
	}
	ordered := &Install{Checks: checks, Restart: []string{"db", "shop"}}
	require.Equal(t, []string{"db", "shop", "printer"}, ordered.WithRestartOfChecked().Services())
	mixed := &Install{Checks: []HealthCheck{{CheckUnit, "db"}, {CheckUnit, "shop.service"}}}
	require.Equal(t, []string{"db", "shop.service"}, mixed.WithRestartOfChecked().Services())
	containers := &Install{Type: InstallExec, Checks: []HealthCheck{{CheckUnit, "proxy.service"}}, Images: []string{"shop"}}
	require.Empty(t, containers.WithRestartOfChecked().Services())
}
