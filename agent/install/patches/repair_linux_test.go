package patches

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
)

func container(s system.Service) map[string]workloads.Workload {
	s.Name = workloads.ContainerName("web")
	s.Enabled = true
	return map[string]workloads.Workload{s.Name: {Service: s, Engine: "docker"}}
}

func TestContainersAfterAReboot(t *testing.T) {
	for name, c := range map[string]struct {
		drained bool
		until   int // the second from which it runs
		state   system.Service
		fails   bool
	}{
		"crashes until its database is up": {until: 110, state: system.Service{Failed: true, Retrying: true}},
		"keeps crashing":                   {until: 999, state: system.Service{Failed: true, Retrying: true}, fails: true},
		"stays stopped":                    {until: 999, fails: true},
		"waits for the hook that stopped":  {until: 999, drained: true},
	} {
		b := newBox(t)
		b.Write(t, "boot_id", "second")
		synctest.Test(t, func(t *testing.T) {
			before := &running{BootID: "first", Record: workloads.Record{Daemons: container(system.Service{Running: true})}}
			if c.drained {
				before.Drained = []string{workloads.ContainerName("web")}
			}
			w := Register(b.Engine(t)).newServiceWait(before)
			w.within = time.Minute
			var err error
			for second, final := 0, false; !final; second += 2 {
				now := container(c.state)
				if second >= c.until {
					now = container(system.Service{Running: true})
				}
				final, err = w.evaluate(workloads.Snapshot{All: now})
				time.Sleep(install.ServicesPause)
			}
			require.Equal(t, c.fails, err != nil, name)
		})
	}
}

func TestRepairSaysWhatIsStillDown(t *testing.T) {
	b := newShopBox(t)
	b.service(t, "WantedBy=multi-user.target ActiveState=active")
	victims := workloads.Take(t.Context(), b.e.Host.Machine)
	require.NoError(t, os.Truncate(b.Path("shop"), 0)) // its unit is gone, which is no harm to later sets
	require.Equal(t, "that has not helped: still down: shop.service", b.e.DescribeRecovery(t.Context(), victims))
}
