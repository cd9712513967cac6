//go:build linux

package network

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// badLink is the link of a site, with delay, a queue, loss and outages.
type badLink struct {
	netlab.Quality
	// From the start of a download the link works for up, fails for down, and so on. It returns with another address.
	up, down time.Duration
	machines int
}

// remoteSite is the site "remote" behind a badLink, in an internet of its own with a package source.
type remoteSite struct {
	*meteredMesh
	link   badLink
	wire   *netlab.Wire
	source *harness.AptSource
	cut    bool
	// outages is how often the link has returned.
	outages int
}

func newRemoteSite(t *testing.T, link badLink) *remoteSite {
	t.Helper()
	tier.Programs(t, "nft")
	s := &remoteSite{meteredMesh: &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "lan"}, link: link}
	origin := harness.Must(s.internet.Host(netlab.Link{}))
	s.sendAsUsual(origin)
	s.source = harness.NewAptSource(t, harness.Listen(t, origin, origin.IP+":8080"))
	s.sites["remote"] = harness.Must(s.internet.Router(netlab.Link{}))
	var err error
	s.wire, err = s.router().Gateway().Impair(link.Quality)
	if errors.Is(err, netlab.ErrUnavailable) {
		tier.Missing(t, err)
	}
	require.NoError(t, err)
	return s
}

func (s *remoteSite) router() *netlab.Switch { return s.sites["remote"] }

// sendAsUsual makes the new connections of a host slow down after a loss, as those of most servers do. This machine's
// default may be BBR, which does not, and only reno is in every kernel.
func (s *remoteSite) sendAsUsual(host harness.Runner) {
	s.T.Helper()
	sendRealPackets(s.T, host)
	const script = `ip route | sed 's/linkdown//' | while read -r route; do ip route change $route congctl reno; done`
	out, err := host.Command(s.T.Context(), "sh", "-ec", script).CombinedOutput()
	require.NoError(s.T, err, "%s", out)
}

func (s *remoteSite) addHost() *netlab.Host {
	s.T.Helper()
	host := harness.Must(s.router().Host(netlab.Link{}))
	s.sendAsUsual(host)
	return host
}

// offer adds both versions of packages to the source.
func (s *remoteSite) offer(u *update) {
	s.T.Helper()
	u.addTo(s.source)
	s.source.Index()
}

// flapUntil cuts and mends the link on its schedule from began, until done reports true. It returns the time since began.
func (s *remoteSite) flapUntil(began time.Time, done func() bool) time.Duration {
	s.T.Helper()
	for !done() {
		cut := s.link.down > 0 && time.Since(began)%(s.link.up+s.link.down) >= s.link.up
		if s.cut && !cut {
			require.NoError(s.T, s.router().ChangeAddress())
			s.outages++
		}
		s.cut = cut
		s.wire.Cut(cut)
		time.Sleep(500 * time.Millisecond)
	}
	return time.Since(began)
}

// names returns the names of the packages.
func (u *update) names(t *testing.T) []string {
	t.Helper()
	return strings.Fields(shell(t, "/", `for deb; do dpkg-deb -f $deb Package; done`, u.fresh...))
}

// writeDependencies writes a status file for dpkg, in which all that the packages depend on is installed.
func (u *update) writeDependencies(t *testing.T, path string) {
	t.Helper()
	const list = `for deb; do dpkg-deb -f $deb Depends; dpkg-deb -f $deb Pre-Depends; done | tr , '\n' | awk '{ print $1 }' | sort -u`
	own := u.names(t)
	var status []byte
	for name := range strings.FieldsSeq(shell(t, "/", list, slices.Concat(u.old, u.fresh)...)) {
		if !slices.Contains(own, name) {
			status = fmt.Appendf(status, "Package: %s\nStatus: install ok installed\nVersion: 99:1\nArchitecture: all\nMaintainer: nobody\nDescription: a stub\n\n", name)
		}
	}
	require.NoError(t, os.WriteFile(path, status, 0o644))
}
