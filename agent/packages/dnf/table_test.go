package dnf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestEveryRowOfThePlanIsRead(t *testing.T) {
	const table = `Installing:
 kernel        x86_64   5.14.0-503.el9   baseos     2.0 M
Upgrading:
 a-package-with-a-long-name
               noarch   2.0-1            a-repository-with-a-long-name
                                                    6.3 k
     replacing  old.noarch 1.0-1
Removing:
 kernel        x86_64   5.14.0-362.el9   @baseos      0
Removing dependent packages:
 tool          noarch   1.0-1            @test      512

Transaction Summary
Install  1 Package
Upgrade  1 Package
Remove   2 Packages
`
	changes := parseTable(table)
	require.Equal(t, []api.PackageChange{
		{Name: "kernel", Arch: "x86_64", Version: "5.14.0-503.el9"},
		{Name: "a-package-with-a-long-name", Arch: "noarch", Installed: unknown, Version: "2.0-1"},
		{Name: "old", Arch: "noarch", Installed: "1.0-1", For: "a-package-with-a-long-name"},
		{Name: "kernel", Arch: "x86_64", Installed: "5.14.0-362.el9"},
		{Name: "tool", Arch: "noarch", Installed: "1.0-1"},
	}, changes)
	require.NoError(t, checkTable(table, changes))
	require.Error(t, checkTable(table, changes[:4]))
}

func TestPlanOfDnf5(t *testing.T) {
	const text = `Package             Arch   Version Repository   Size
Upgrading:
 shop               noarch 0:2.0-1 test       1.0   B
   replacing old    noarch 0:1.0-1 test       1.0   B
   replacing older  noarch 2:1.0-1 test       1.0   B
   replacing shop   noarch 0:1.0-1 test       1.0   B

Transaction Summary:
 Upgrading:          1 package
 Replacing:          3 packages
`
	changes := parseTable(text)
	require.Equal(t, []api.PackageChange{
		{Name: "shop", Arch: "noarch", Installed: unknown, Version: "2.0-1"},
		{Name: "old", Arch: "noarch", Installed: "1.0-1", For: "shop"},
		{Name: "older", Arch: "noarch", Installed: "2:1.0-1", For: "shop"},
	}, changes)
	require.NoError(t, checkTable(text, changes))
	require.Error(t, checkTable(text, nil))
}
