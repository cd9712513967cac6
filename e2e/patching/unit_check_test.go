//go:build linux

package patching

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// The packages restart nothing, as is usual with rpm and with libraries.
func TestUnitCheckRestartsOnlyWhatTheSetHasReplaced(t *testing.T) {
	t.Parallel()
	r := harness.BootPrivateRoot(t, harness.AgentPackage(t, harness.Binary(t), "1.0"))
	web := func(program string) harness.Deb {
		return harness.Deb{Name: "web", Postinst: "chmod +x /opt/web", Files: map[string]string{"opt/web": string(harness.Must(os.ReadFile(program)))}}
	}
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", web("/bin/sleep"))
	s.Use(r)
	for _, name := range []string{"web", "db"} {
		r.Write("/etc/systemd/system/"+name+".service", "[Service]\nType=exec\nExecStart=/opt/"+name+" 1d\n", 0o644)
	}
	r.Must("apt-get -q update && apt-get -qy install web && cp /bin/sleep /opt/db && systemctl start web db")
	r.Must("rm /opt/db") // it runs old code too, but not because of a set
	const runOfDB = "systemctl show --property=InvocationID --value db"
	before := r.Must(runOfDB)

	rollOut := func(version, program string) harness.Command {
		s.Release(version, web(program))
		r.Must("apt-get -q update")
		r.Scan()
		set := newSet()
		s.Approve(set, "--to", "agent:"+r.Agent, "--rehearse-within", "0s", "--check", "unit:web", "--check", "unit:db.service")
		return r.RollOut("patches", set, "--rollout-id", r.Agent+"-"+version)
	}
	const runsInstalledFile = "test $(readlink /proc/$(systemctl show --property=MainPID --value web)/exe) = /opt/web"

	got := rollOut("2.0", "/bin/false")
	r.WantState("rolled_back", got)
	require.Contains(t, got.Failure.Message, "web.service")
	require.Equal(t, "1.0 install ok installed", r.Dpkg("web"))
	r.Must(runsInstalledFile)

	r.Must("touch /run/reboot-required") // the agent may not reboot
	r.WantState("succeeded", rollOut("3.0", "/bin/sleep"))
	r.Must(runsInstalledFile)
	r.WantState("succeeded", r.CommandOf(r.Finish("rollout", "rollback", r.Agent+"-3.0"), r.Agent))
	require.Equal(t, "1.0 install ok installed", r.Dpkg("web"))
	r.Must(runsInstalledFile)

	r.Must("cp /opt/web /opt/new && mv /opt/new /opt/web") // an earlier update has replaced it, and restarted nothing
	r.WantState("rolled_back", rollOut("4.0", "/bin/false"))
	r.Must(runsInstalledFile)
	require.Equal(t, before, r.Must(runOfDB))
}
