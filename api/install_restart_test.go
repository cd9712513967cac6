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
