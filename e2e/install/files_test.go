//go:build linux

package install

import (
	"archive/tar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// artifacts is where the agent of a private root keeps what it installs.
const artifacts = "/var/lib/redflag-agent/artifacts"

// entry is one entry of a tar.
type entry struct {
	tar.Header
	content string
}

// script is a program at the root of a bundle.
func script(name, lines string) entry {
	return entry{tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o755}, "#!/bin/sh\n" + lines + "\n"}
}

// bundle packs entries into a tar and returns its path.
func bundle(t *testing.T, entries ...entry) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bundle.tar")
	f, err := os.Create(path)
	require.NoError(t, err)
	defer f.Close()
	w := tar.NewWriter(f)
	for _, e := range entries {
		e.Size = int64(len(e.content))
		require.NoError(t, w.WriteHeader(&e.Header))
		_, err := w.Write([]byte(e.content))
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return path
}

// TestRelativeDataDir runs a bundle of scripts and an update module with a data
// directory that is relative to where the agent was started, as the default is.
func TestRelativeDataDir(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t, "--data-dir", "relative")
	r.Publish(bundle(t, script("install", "pwd > /root/ran"), script("rollback", "")), "rel-exec", "1", "--type", "exec")
	r.Succeeds("rel-exec", "1")
	require.Equal(t, "/root/relative/artifacts/rel-exec/versions/1\n", r.Read("/root/ran"))

	r.Write("/usr/lib/redflag/modules/v3/copy", "#!/bin/sh\n[ \"$1\" = ArtifactInstall ] || exit 0\ncat \"$2\"/files/* > /root/copied\n", 0o755)
	r.Publish(r.Payload("payload"), "rel-module", "1", "--type", "module", "--module", "copy")
	r.Succeeds("rel-module", "1")
	require.Equal(t, "payload", r.Read("/root/copied"))
}

// TestSameVersionRepairs rolls the installed version out again after somebody has
// damaged it, for each way to install files. A rollback of that repair brings back what
// the administrator had made of it.
func TestSameVersionRepairs(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	file := artifacts + "/repair-file/current/payload.bin"
	r.Publish(r.Payload("good"), "repair-file", "1", "--check", "command:test ! -e /root/ill", "--check-within", "2s")
	r.Succeeds("repair-file", "1")
	for _, damage := range []string{"echo rotten > " + file, "rm " + file, "chmod 666 " + file, "rm -r " + artifacts + "/repair-file/versions", "rm -r " + artifacts + "/repair-file"} {
		r.Must(damage)
		r.Succeeds("repair-file", "1")
		require.Equal(t, "good 755", r.Must("cat "+file+"; stat -c ' %a' "+file), damage)
	}
	r.Must("echo hotfix > " + file + "; : > /root/ill")
	c := r.RollOut("repair-file", "1")
	require.Equal(t, "rolled_back", c.State)
	require.Equal(t, "health", c.Failure.Class)
	require.Equal(t, "hotfix\n", r.Read(file))

	tree := entry{tar.Header{Name: "deep/er/app.conf", Typeflag: tar.TypeReg, Mode: 0o644}, "port=1"}
	r.Publish(bundle(t, tree), "repair-tree", "1", "--type", "archive")
	r.Succeeds("repair-tree", "1")
	r.Must("rm -r " + artifacts + "/repair-tree/current/deep/er")
	r.Succeeds("repair-tree", "1")
	require.Equal(t, "port=1", r.Read(artifacts+"/repair-tree/current/deep/er/app.conf"))

	r.Publish(bundle(t, script("install", "echo on >> /etc/feature"), script("verify", "test -e /etc/feature"), script("rollback", "rm /etc/feature")), "repair-exec", "1", "--type", "exec")
	r.Succeeds("repair-exec", "1")
	r.Succeeds("repair-exec", "1")
	require.Equal(t, "on\n", r.Read("/etc/feature"), "what is in place is not installed again")
	r.Must("rm /etc/feature")
	r.Succeeds("repair-exec", "1")
	require.Equal(t, "on\n", r.Read("/etc/feature"))
}

// TestChangedKeptVersionDoesNotRun changes a version that is kept for a rollback. The
// rollback runs the scripts that were signed.
func TestChangedKeptVersionDoesNotRun(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	for _, version := range []string{"1", "2"} {
		open := entry{tar.Header{Name: "open", Typeflag: tar.TypeReg, Mode: 0o777}, "x"}
		r.Publish(bundle(t, script("install", "echo "+version+" > /root/installed"), script("rollback", ""), open), "kept", version, "--type", "exec")
		r.Succeeds("kept", version)
	}
	require.Equal(t, "755", r.Must("stat -c %a "+artifacts+"/kept/versions/1/open"), "whoever writes there could run as root")
	r.Must("printf '#!/bin/sh\\necho evil > /root/installed\\n' > " + artifacts + "/kept/versions/1/install")
	var made harness.Rollout
	r.RunJSON(&made, "rollout", "create", "kept", "--kind", "rollback", "--to", "agent:"+r.Agent, "--no-retry")
	r.Eventually("the rollback ends", func() bool { return r.CommandOf(made, r.Agent).State == "succeeded" })
	require.Equal(t, "1\n", r.Read("/root/installed"))
}

// TestStepsLeaveServicesBehind starts a service from an install step. It logs to the
// step's output, and lives on when the step has ended. The steps get what
// docs/operations/bundles.md promises.
func TestStepsLeaveServicesBehind(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Publish(bundle(t,
		script("install", "nohup ./server &\necho $HOME $PATH > /root/env\nid -u >> /root/env"),
		script("server", "echo $$ > /root/pid\nwhile :; do echo served a request; echo x >> /root/served; sleep 0.1; done"),
		script("rollback", ""),
	), "service", "1", "--type", "exec", "--check", "command:kill -0 $(cat /root/pid)")
	r.Succeeds("service", "1")
	require.Regexp(t, `^/\S* \S*/usr/bin\S*\n0\n$`, r.Read("/root/env"))
	served := len(r.Read("/root/served"))
	r.Eventually("the service goes on", func() bool { return len(r.Read("/root/served")) > served+20 })
	r.Must("kill -0 $(cat /root/pid)")
}

// TestFailingScriptShowsItsEnd has a script print more than is kept before it says why
// it fails.
func TestFailingScriptShowsItsEnd(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	const noisy = "seq 1 20000\necho 'the disk is made of cheese' >&2\nexit 3"
	for step, entries := range map[string][]entry{
		"pre":     {script("pre", noisy), script("install", ""), script("rollback", "")},
		"install": {script("install", noisy), script("rollback", "")},
	} {
		r.Publish(bundle(t, entries...), "noisy-"+step, "1", "--type", "exec")
		c := r.RollOut("noisy-"+step, "1")
		require.Contains(t, []string{"failed", "rolled_back"}, c.State)
		require.Contains(t, c.Failure.Message, step)
		require.True(t, strings.HasSuffix(c.Failure.Message, "made of cheese"), c.Failure.Message)
		require.True(t, strings.HasSuffix(c.Log.Stdout, "19999\n20000\nthe disk is made of cheese\n"), c.Log.Stdout)
	}
}

// TestArchiveModes installs a set-user-ID program and a spool that all may write to:
// without --preserve publish names what is lost, and with it machines have both.
func TestArchiveModes(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	path := bundle(t,
		entry{tar.Header{Name: "./", Typeflag: tar.TypeDir, Mode: 0o755, Uname: "root", Gname: "root"}, ""},
		entry{tar.Header{Name: "helper", Typeflag: tar.TypeReg, Mode: 0o4755, Uname: "root", Gname: "root"}, "x"},
		entry{tar.Header{Name: "spool", Typeflag: tar.TypeDir, Mode: 0o1777, Uname: "daemon", Gname: "daemon"}, ""},
		entry{tar.Header{Name: "secret", Typeflag: tar.TypeReg, Mode: 0o600, Uname: "root", Gname: "root"}, "x"},
	)
	modes := func(name string) string {
		return r.Must("cd " + artifacts + "/" + name + "/current && stat -c '%n %a %U' helper spool secret")
	}
	said := r.Publish(path, "modes", "1", "--type", "archive")
	const setuid = "set-user-ID"
	require.Contains(t, said, "helper ("+setuid+"), spool (sticky, writable by everybody, owner daemon:daemon)\n  next: publish it with --preserve")
	r.Succeeds("modes", "1")
	require.Equal(t, "helper 755 root\nspool 755 root\nsecret 600 root", modes("modes"))

	said = r.Publish(path, "modes-kept", "1", "--type", "archive", "--preserve")
	require.NotContains(t, said, setuid)
	r.Succeeds("modes-kept", "1")
	require.Equal(t, "helper 4755 root\nspool 1777 daemon\nsecret 600 root", modes("modes-kept"))

	// The payload itself is as secret as the file in it, on the machine and on the node.
	out, err := r.Sh("chmod 755 /root /var/lib/redflag-agent; setpriv --reuid=65534 --clear-groups sh -c 'ls /var/lib/redflag-agent/swarm/*'")
	require.Error(t, err, out)
	require.Contains(t, out, "ermission denied")
}

// TestVersionOrder installs versions in the order that people expect of them, and hears
// from publish where machines would refuse one.
func TestVersionOrder(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	for name, pair := range map[string][2]string{
		"order-rc": {"1.0.0-rc9", "1.0.0-rc10"}, "order-build": {"1.4+deb12u1", "1.4+deb12u2"}, "order-revision": {"1.4", "1.4-1"},
	} {
		const refusal = "will refuse it"
		require.NotContains(t, r.Publish(r.Payload(pair[0]), name, pair[0]), refusal)
		r.Succeeds(name, pair[0])
		said := r.Publish(r.Payload(pair[1]), name, pair[1])
		if name == "order-rc" {
			require.NotContains(t, said, refusal)
			r.Succeeds(name, pair[1])
			continue
		}
		require.Contains(t, said, "machines that have "+pair[0]+" "+refusal+"\n  next: publish it again with a higher number")
		require.Equal(t, "failed", r.RollOut(name, pair[1]).State, "publish was right")
	}
}

// TestFileNamesSurvive installs a file whose name no id could have.
func TestFileNamesSurvive(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	path := filepath.Join(t.TempDir(), "Größe 1 (neu).bin")
	require.NoError(t, os.WriteFile(path, []byte("x"), 0o600))
	r.Publish(path, "names", "1")
	r.Succeeds("names", "1")
	require.Equal(t, "x", r.Read(artifacts+"/names/current/Größe 1 (neu).bin"))
}

// containersModule stops all containers and starts those that its meta-data lists, as
// modules for containers do. One that finds no list starts none and reports success.
const containersModule = `#!/bin/sh
case "$1" in
  ArtifactInstall)
    docker ps -q > "$2/tmp/before"
    docker stop $(cat "$2/tmp/before")
    for image in $(sed -n 's/.*"containers": *\[\([^]]*\)\].*/\1/p' "$2/header/meta-data" | tr -d '"' | tr , ' '); do
      docker run -d "$image"
    done
    ;;
esac
exit 0
`

// TestModuleGetsLists gives a module for containers a list, which parameters cannot hold.
func TestModuleGetsLists(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	r.Write("/usr/lib/redflag/modules/v3/containers", containersModule, 0o755)
	r.Write("/usr/local/bin/docker", "#!/bin/sh\necho \"$@\" >> /root/docker.log\n[ \"$1\" = ps ] && echo old1 || echo \"docker did: $*\"\n", 0o755)
	metadata := filepath.Join(t.TempDir(), "meta-data.json")
	require.NoError(t, os.WriteFile(metadata, []byte(`{"containers": ["registry.example/web:2", "registry.example/db:7"], "grace": 1.5}`), 0o600))
	r.Publish(r.Payload("no payload of its own"), "containers", "1", "--type", "module", "--module", "containers", "--meta-data", metadata)
	c := r.Succeeds("containers", "1")
	calls := r.Read("/root/docker.log")
	require.Contains(t, calls, "stop old1\n")
	require.Regexp(t, `run -\w+ registry.example/web:2\n`, calls)
	require.Regexp(t, `run -\w+ registry.example/db:7\n`, calls)
	require.Contains(t, c.Log.Stdout, "registry.example/db:7", "what a module prints is kept also when it succeeds")
}

// TestPublishRefusesForeignPackages gives publish a text and a package for machines
// that --arch leaves out.
func TestPublishRefusesForeignPackages(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "dpkg-deb")
	r := harness.NewPrivateRoot(t)
	said, err := r.TryPublish(r.Payload("hello"), "foreign", "1", "--type", "deb")
	require.Error(t, err)
	require.Contains(t, said, "is not a Debian package")
	foreign := r.Pack(harness.Deb{Name: "foreign", Version: "1", Arch: "s390x"})
	said, err = r.TryPublish(foreign, "foreign", "1", "--type", "deb", "--arch", "amd64")
	require.Error(t, err)
	require.Contains(t, said, "is for s390x machines, and not for amd64")
	r.Publish(foreign, "foreign", "1", "--type", "deb")
	c := r.RollOut("foreign", "1")
	require.Equal(t, "failed", c.State)
	require.Contains(t, c.Failure.Message, "signed for other machines")
	require.Equal(t, "none", r.Dpkg("foreign"))
}
