//go:build linux

package install

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// makeImage creates a system in /srv/$name that has the programs of its machine, but no RedFlag, /proc or /run.
const makeImage = `set -e
mkdir -p /srv/$name && cd /srv/$name
mkdir -p usr dev tmp ./$TMPDIR var/lib etc/systemd/system
mount --bind /usr usr
mount -t tmpfs none usr/local/bin
mount --bind /dev dev
cp -a /bin /sbin /lib* .
printf '# a comment\n%s\n' $name >etc/hostname
`

// images returns a machine, and a function that adds a system to it and returns its name.
func images(t *testing.T) (*harness.PrivateRoot, func(suffix string) string) {
	t.Helper()
	tier.Programs(t, "curl", "gzip", "systemctl", "bash")
	r := harness.NewPrivateRoot(t)
	return r, func(suffix string) string {
		name := r.Agent + "-" + suffix
		r.Must("name=" + name + "\n" + makeImage)
		return name
	}
}

// The commands enrol the system that chroot or ssh leads to, and not the machine on which they are typed.
func TestEnrolmentElsewhere(t *testing.T) {
	t.Parallel()
	r, image := images(t)
	lines := enrolLines(r.Mesh, "--seats", "5", "--allow-reboot")
	// Like ssh, this joins its arguments for a shell on the other side, and passes on its standard input.
	const ssh = `ssh() { host=$1; shift; chroot /srv/$host sh -c "$*"; }; ssh `
	for how, front := range map[string]string{"chroot": "chroot /srv/", "ssh": ssh} {
		for form, line := range map[string]string{"package": lines.Package, "curl": lines.Curl} {
			name := image(how + "-" + form)
			if form == "package" {
				r.Must("cp /usr/local/bin/redflag /srv/" + name + "/usr/local/bin")
			}
			require.Contains(t, r.Must(inBash(front+name+" "+line)), "enrolled as "+name+" ")
			r.Must("cd /srv/" + name + `/etc && grep '^allow-reboot: true' redflag/agent.yaml && cd systemd/system &&
test -L multi-user.target.wants/redflag-agent.service && test -f redflag-agent.service.d/system.conf`)
		}
	}
	nameless := image("nameless")
	r.Must("cp /usr/local/bin/redflag /srv/" + nameless + "/usr/local/bin; : >/srv/" + nameless + "/etc/hostname")
	require.Contains(t, r.Must(inBash("chroot /srv/"+nameless+" "+lines.Package)), "no name of its own")
	r.Must("test ! -e /etc/redflag/agent.yaml")
}

// Today's command works with a node of the last release, and the lines of that release and of JSON with today's node.
func TestEnrolmentAcrossVersions(t *testing.T) {
	t.Parallel()
	tier.Release(t, "downloads the binary several times")
	r, image := images(t)
	run := func(name, command string) {
		r.Write("/srv/"+name+"/tmp/typed", withFlags(command, "--id "+name), 0o600)
		require.Contains(t, r.Must("chroot /srv/"+name+" sh /tmp/typed"), "enrolled as "+name+" ")
	}
	linesOf := func(bin string) api.EnrolLines {
		var out struct{ Lines api.EnrolLines }
		cli := *r.Mesh
		cli.Bin = bin
		cli.RunJSON(&out, "token", "create", "--seats", "3")
		return out.Lines
	}
	today := linesOf(r.Bin)
	released := harness.ReleasedBinary(t, compat.Newest)
	run(image("released-line"), linesOf(released).Curl)

	old := harness.NewMesh(t)
	old.Bin = released
	old.Found()
	old.Bin = r.Bin
	name := image("released-node")
	run(name, enrolLines(old).Curl)

	// That system now has the released binary, as from an older package.
	for form, line := range map[string]string{"json": today.Package, "curl": enrolLines(r.Mesh).Curl} {
		other := image("released-" + form)
		r.Must("cp /srv/" + name + "/usr/local/bin/redflag /srv/" + other + "/usr/local/bin")
		run(other, line)
	}

	name = image("no-gzip")
	r.Must("cd /srv/" + name + " && mkdir few && for p in " + strings.Join(neededPrograms, " ") + "; do ln -s $(command -v $p) few; done")
	run(name, "PATH=/few "+enrolLines(r.Mesh).Curl)
	run(image("json"), today.Curl)
}

// neededPrograms are all that the command for a machine without the package may call, besides gzip.
var neededPrograms = []string{"sh", "curl", "mktemp", "sha256sum", "uname", "id", "cat", "grep", "mkdir", "chmod", "sync", "mv", "rm", "rmdir"}
