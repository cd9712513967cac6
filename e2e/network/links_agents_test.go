//go:build linux

package network

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// remoteFleet is a remoteSite with a node outside, and machines with agents and the real apt.
type remoteFleet struct {
	*remoteSite
	roots []*harness.PrivateRoot
	began time.Time // when the first machine got its command
}

// startAgents enrols the machines over the bad link. They poll often until start is called, so that all begin together.
func (s *remoteSite) startAgents(settings ...string) *remoteFleet {
	s.T.Helper()
	harness.NeedPrivateRoots(s.T)
	f := &remoteFleet{remoteSite: s}
	f.found()
	f.sendAsUsual(f.Operator)
	f.beginPeriodEarlier()
	f.Run(append([]string{"settings", "set", "poll.idle=5s"}, settings...)...)
	f.Run("mirror", "origins", "--allow", f.source.Host)
	for i := range f.link.machines {
		root := harness.NewPrivateSystem(f.Mesh, f.addHost(), "/", fmt.Sprint("remote", i+1))
		f.Run("agents", "label", root.Agent, "site=remote")
		f.roots = append(f.roots, root)
	}
	return f
}

// approve installs the old versions of packages, and approves the new ones as the patch set 2027-01.
func (f *remoteFleet) approve(u *update) {
	f.T.Helper()
	f.offer(u)
	for _, root := range f.roots {
		harness.PatchSource{AptSource: f.source}.Use(root)
		u.writeDependencies(f.T, root.Path("/var/lib/dpkg/status"))
		shell(f.T, "/", `cp "$@"`, append(slices.Clone(u.old), root.Path("/tmp"))...)
		root.Must("rm -f /etc/dpkg/dpkg.cfg.d/* && dpkg --force-confnew --install /tmp/*.deb && rm /tmp/*.deb")
		root.Write("/var/log/apt/history.log", "", 0o644)
	}
	f.Run("rollout", "create", "--kind", "scan", "--to", "all", "--no-retry", "--watch")
	f.Run("patches", "approve", "2027-01", "--yes", "--reboot", "never", "--rehearse-within", "0")
}

// start creates a rollout, and returns when the first machine has its command.
func (f *remoteFleet) start(version string) {
	f.T.Helper()
	f.Run(harness.AllAtOnce("rollout", "create", version, "--to", "all", "--rollout-id", "measured", "--no-retry")...)
	f.Eventually("a machine has its command", func() bool { return f.hasLogged(`"command":"measured:`) })
	f.began = time.Now()
	f.Run("settings", "unset", "poll.idle")
}

var commandEnded = regexp.MustCompile(`"command (succeeded|failed)".*"command":"measured:.*`)

// finished reports whether all machines have reported their success, and fails the test once one cannot. It reads their
// logs first, because a call of the CLI takes processor time from the other sites.
func (f *remoteFleet) finished() bool {
	f.T.Helper()
	require.Less(f.T, time.Since(f.began), f.CommandTime, "the rollout takes too long")
	for _, root := range f.roots {
		line := commandEnded.FindStringSubmatch(root.Read("/var/log/agent.log"))
		if line == nil {
			return false
		}
		require.Equal(f.T, "succeeded", line[1], line[0])
	}
	if f.cut {
		return false
	}
	var r harness.Rollout
	f.RunJSON(&r, "rollout", "show", "measured")
	return r.Counts["succeeded"] == len(f.roots)
}

func (f *remoteFleet) hasLogged(text string) bool {
	return slices.ContainsFunc(f.roots, func(r *harness.PrivateRoot) bool { return strings.Contains(r.Read("/var/log/agent.log"), text) })
}

// patch installs the approved set. The time ends when one machine has all files, and the bytes when all have
// reported. billError is in percent of these bytes.
func (f *remoteFleet) patch(u *update) (c cost, usageError float64) {
	f.T.Helper()
	metered := f.usage("remote").Bill.Total
	link := newMeter(f.T, f.router().Gateway())
	f.start("2027-01")
	c.seconds = f.flapUntil(f.began, func() bool { return slices.ContainsFunc(f.roots, u.isOn) || f.finished() }).Seconds()
	f.flapUntil(f.began, f.finished)
	c.bytes = link.bytes()
	site := f.usage("remote")
	metered = site.Bill.Total - metered
	f.T.Logf("%d bytes of packages: router %.0f, bill %d, %.0f s, rate %s", u.size(), c.bytes, metered, c.seconds, site.Rate)

	want := shell(f.T, "/", `for deb; do dpkg-deb --show $deb; done`, u.fresh...)
	for _, root := range f.roots {
		installed := root.Must(`dpkg-query --show --showformat='${Package}\t${Version}\n'`)
		require.Subset(f.T, strings.Split(installed, "\n"), strings.Split(want, "\n"))
	}
	return c, 100 * math.Abs(float64(metered)/c.bytes-1)
}

// isOn reports whether the agent of a machine has all new packages, or apt has begun to install them.
func (u *update) isOn(root *harness.PrivateRoot) bool {
	sizes := packageSizes(root.Path(agentDir))
	missing := func(path string) bool { return !slices.Contains(sizes, harness.Must(os.Stat(path)).Size()) }
	return !slices.ContainsFunc(u.fresh, missing) || root.Read("/var/log/apt/history.log") != ""
}

// packageSizes returns the sizes of the package files below a directory, whose files may come and go.
func packageSizes(dir string) (sizes []int64) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && strings.HasSuffix(path, ".deb") {
			sizes = append(sizes, info.Size())
		}
		return nil
	})
	return sizes
}

// download installs version 1 of app, which has size bytes. It returns the bytes at the router, and the rate of the payload
// in bits per second once a fifth of them has passed.
func (f *remoteFleet) download(size float64) (bytes, rate float64) {
	f.T.Helper()
	link := newMeter(f.T, f.router().Gateway())
	f.start("app@1")
	underWay := f.flapUntil(f.began, func() bool { return link.bytes() >= size/5 || f.finished() })
	early := link.bytes()
	complete := f.flapUntil(f.began, func() bool { return f.hasLogged("payload downloaded") || f.finished() })
	f.flapUntil(f.began, f.finished)
	bytes = link.bytes()
	return bytes, 8 * size * (1 - early/bytes) / (complete - underWay).Seconds()
}
