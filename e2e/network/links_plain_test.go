//go:build linux

package network

import (
	"context"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/base/backoff"
)

// plainLimit ends a download without RedFlag, because three copies take over 20 minutes on some links.
const plainLimit = 9 * time.Minute

// plainDownload is a program that fetches package files into a directory, and continues them when it is run again.
type plainDownload struct {
	dir string
	run func(context.Context) error
}

// withApt returns a download with apt for each machine.
func (s *remoteSite) withApt(u *update) []plainDownload { return s.apts(u) }

// withAptCache is withApt through an apt-cacher-ng in the site.
func (s *remoteSite) withAptCache(u *update) []plainDownload {
	s.T.Helper()
	return s.apts(u, "-o", "Acquire::http::Proxy="+s.AptCache(s.addHost(), []string{s.source.Host}))
}

func (s *remoteSite) apts(u *update, options ...string) (all []plainDownload) {
	s.T.Helper()
	s.offer(u)
	install := slices.Concat(options, []string{"install", "--download-only"}, u.names(s.T))
	for range s.link.machines {
		root := harness.NewAptRoot(s.T, s.addHost(), s.source, "", nil)
		u.writeDependencies(s.T, filepath.Join(root.Dir, "var/lib/dpkg/status"))
		require.NoError(s.T, root.Apt(s.T.Context(), "update"))
		all = append(all, plainDownload{filepath.Join(root.Dir, "var/cache/apt"), func(ctx context.Context) error { return root.Apt(ctx, install...) }})
	}
	return all
}

// withCurl returns one download of all packages as one file.
func (s *remoteSite) withCurl(u *update) []plainDownload {
	s.T.Helper()
	s.source.Sh("cat " + strings.Join(u.fresh, " ") + " >www/all.deb")
	host := s.addHost()
	dir := s.T.TempDir()
	return []plainDownload{{dir, func(ctx context.Context) error {
		return host.Command(ctx, "curl", "--silent", "--fail", "--noproxy", "*", "--continue-at", "-", "--connect-timeout", "5", "--speed-time", "30",
			"--output", filepath.Join(dir, "all.deb"), "http://"+s.source.Host+"/all.deb").Run()
	}}}
}

// measurePlain runs downloads at the same time, each until it succeeds. After plainLimit, it scales the cost
// by the part that has arrived.
func (s *remoteSite) measurePlain(u *update, downloads []plainDownload) cost {
	s.T.Helper()
	var all sync.WaitGroup
	s.T.Cleanup(all.Wait)
	ctx, cancel := context.WithTimeout(s.T.Context(), plainLimit)
	defer cancel()
	link := newMeter(s.T, s.router().Gateway())
	var complete atomic.Int32
	for _, d := range downloads {
		all.Go(func() {
			for ctx.Err() == nil && d.run(ctx) != nil {
				backoff.Sleep(ctx, time.Second)
			}
			complete.Add(1)
		})
	}
	took := s.flapUntil(link.began, func() bool { return ctx.Err() != nil || int(complete.Load()) == len(downloads) })
	var arrived int64
	for _, d := range downloads {
		for _, size := range packageSizes(d.dir) {
			arrived += size
		}
	}
	part := float64(arrived) / float64(u.size()) / float64(len(downloads))
	s.T.Logf("%.0f %% after %.0f s", 100*part, took.Seconds())
	require.Greater(s.T, part, 0.1, "too little has arrived for an estimate")
	return cost{link.bytes() / part, s.link.timeForAll(took, part).Seconds()}
}

// timeForAll returns the time for a whole download, of which a part has arrived. Only the time with a link scales.
func (l badLink) timeForAll(took time.Duration, part float64) time.Duration {
	if l.down == 0 || part >= 1 {
		return time.Duration(float64(took) / part)
	}
	period := l.up + l.down
	connected := math.Floor(float64(took)/float64(period))*float64(l.up) + float64(min(took%period, l.up))
	needed := connected / part
	outages := math.Floor(needed / float64(l.up))
	return time.Duration(needed + outages*float64(l.down))
}
