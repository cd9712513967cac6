//go:build linux

package execute

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/packages/apt"
	"redflag/api"
)

// lateLister is a Lister whose answers come late, and succeed even if the attempt is interrupted meanwhile.
type lateLister struct{ packages.Lister }

// Packages implements packages.Lister. A patch set lists the packages before and after its download, so only the second
// answer comes after the first minute.
func (l lateLister) Packages(ctx context.Context) ([]api.Package, error) {
	defer time.Sleep(45 * time.Second)
	return l.Lister.Packages(ctx)
}

func TestPackagesThatArriveAsTheFetchWindowClosesAreInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		box := newTill(t, api.InstallPatches)
		host := &system.System{Dpkg: box.DpkgArgs()}
		manager := packages.Apt(host)
		manager.Patcher = pool{apt.New(host), box.Path("pool")}
		manager.Lister = lateLister{manager.Lister}
		m := &machine{t: t, dir: box.Dir, shelf: box.shelf(t, box.Box, true)}
		m.Executor = testExecutor(testJournal(t, box.Path("journal.db")), testStore(t, box.Path("artifacts")), m.shelf,
			install.Host{Dpkg: host.Dpkg, Machine: packages.With(host, manager)})
		tomorrow := time.Now().AddDate(0, 0, 1)
		cmd := command(1)
		cmd.Artifact = "app"
		cmd.Version = "2.0"
		cmd.Terms = &api.Terms{FetchAhead: true, FetchWindows: "00:00-00:01", AloneUntil: tomorrow, End: tomorrow}
		m.send(cmd)
		m.runs()
		require.Equal(t, "succeeded", m.after(time.Hour, 1))
		require.Equal(t, "2.0", box.DpkgVersion(t))
	})
}
