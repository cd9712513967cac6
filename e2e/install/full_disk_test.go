//go:build linux

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// fillDisk leaves no byte free on the disk of a directory, and waits until the node knows that.
func fillDisk(r *harness.PrivateRoot, dir string) {
	r.T.Helper()
	r.Must("! cat /dev/zero >>" + dir + "/app.log")
	r.Eventually("the machine is degraded", func() bool {
		return strings.Contains(r.Run("agents", "show", r.Agent), "the disk is full")
	})
	r.Must("! cat /dev/zero >>" + dir + "/app.log") // the agent may have deleted what it only seeds
}

func TestRollbackWithAFullDisk(t *testing.T) {
	t.Parallel()
	const data = "/var/lib/redflag-agent"
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t) // not the shared one, because the test publishes the agent
	m.Found()
	r := harness.NewPrivateRootOf(m)
	r.StopAgent()
	r.Must("cp -a " + data + " /run/data && mount -t tmpfs -o size=512m none " + data + " && cp -a /run/data/. " + data)
	r.StartAgent()
	r.Write("/usr/lib/redflag/modules/v3/copy", "#!/bin/sh\ntest $1 != ArtifactInstall || cp files/* /etc/by-module\n", 0o755)
	bundle := func(version string) string {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "install"), []byte("#!/bin/sh\necho "+version+" >/etc/by-script\n"), 0o755))
		return dir
	}
	deb := func(version string) string { return r.Pack(harness.Deb{Name: "till", Version: version}) }
	agent := func(version string) string { return r.Payload(string(harness.Must(os.ReadFile(m.Bin))) + version) }
	types := []struct {
		name    string
		payload func(version string) string
		flags   []string
		shows   string
	}{
		{"file", r.Payload, nil, "cat " + data + "/artifacts/*-file/current/payload.bin"},
		{"archive", bundle, nil, "grep -o '[12]' " + data + "/artifacts/*-archive/current/install"},
		{"exec", bundle, nil, "cat /etc/by-script"},
		{"module", r.Payload, []string{"--module", "copy"}, "cat /etc/by-module"},
		{"deb", deb, nil, "cat /usr/share/till/version"},
		{"self", agent, []string{"--zstd", "0", "--deltas", "0"}, "tail --bytes=1 /proc/$(cat /run/agent.pid)/exe"},
	}
	for _, version := range []string{"1", "2"} {
		for _, kind := range types {
			name := r.Agent + "-" + kind.name
			r.Publish(kind.payload(version), name, version, append(kind.flags, "--type", kind.name)...)
			r.WantState("succeeded", r.RollOut(name, version, "--rollout-id", name+version))
		}
	}
	for _, kind := range types {
		fillDisk(r, data)
		r.WantState("succeeded", r.CommandOf(r.Finish("rollout", "rollback", r.Agent+"-"+kind.name+"2"), r.Agent))
		require.Equal(t, "1", r.Must(kind.shows), kind.name)
	}
}

// dpkg does not begin what it could not finish.
func TestRollbackOfAPackageWaitsForRoom(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	const database = "/var/lib/dpkg"
	r.Must("cp -a " + database + " /run/dpkg && mount -t tmpfs -o size=8m none " + database + " && cp -a /run/dpkg/. " + database)
	for _, version := range []string{"1", "2"} {
		r.Publish(r.Pack(harness.Deb{Name: "till", Version: version}), r.Agent, version, "--type", "deb")
		r.WantState("succeeded", r.RollOut(r.Agent, version, "--rollout-id", r.Agent+"-"+version))
	}
	r.Must("! cat /dev/zero >" + database + "/app.log")
	var back api.Rollout
	r.RunJSON(&back, "rollout", "rollback", r.Agent+"-2")
	r.Eventually("the rollback waits", func() bool {
		return strings.Contains(r.Run("commands", "show", back.ID+":"+r.Agent), "no space left")
	})
	require.Equal(t, "2 install ok installed", r.Dpkg("till"))
	r.Must("truncate --size=-2M " + database + "/app.log")
	r.WantState("succeeded", r.CommandOf(r.AwaitRollout(back.ID), r.Agent))
	require.Equal(t, "1 install ok installed", r.Dpkg("till"))
}
