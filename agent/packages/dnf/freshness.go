package dnf

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/lists"
	"redflag/agent/packages/rpm"
	"redflag/api"
	"redflag/internal/base/durable"
)

var (
	ownCache     = regexp.MustCompile(`(?m)^(?:system_)?cachedir\s*=\s*([^\s$]+)`)
	minorRelease = regexp.MustCompile(`/(rhel\d+|rocky|almalinux)/\d+\.\d+/`)
	// extendedSupport matches the addresses of minor releases that get updates of their own.
	extendedSupport = regexp.MustCompile(`/(eus|e4s|aus|tus)/`)
)

// Lists implements packages.Scanner.
func (m *Manager) Lists(ctx context.Context) (all []lists.Source, err error) {
	cache := cmp.Or(m.ListsDir, m.cache(ctx))
	repositories := rpm.Repositories(ctx, m.System, m.folders(ctx))
	extended := slices.ContainsFunc(repositories, func(r rpm.Repository) bool { return slices.ContainsFunc(r.Indexes, extendedSupport.MatchString) })
	fixed := !extended && m.fixedRelease(ctx)
	for _, r := range repositories {
		s := r.Lists(newestPrimary(cache, r.ID))
		mirrors := r.Value("mirrorlist") + r.Value("metalink") // these answer with the current minor release
		s.Fixed = s.Fixed || (fixed && strings.Contains(r.Value("baseurl")+mirrors, "releasever"))
		s.Fixed = s.Fixed || (!extended && mirrors == "" && slices.ContainsFunc(r.Indexes, minorRelease.MatchString))
		if !s.Checked.IsZero() {
			s.Checked = checkedBy(r, s.Checked, time.Now())
		}
		all = append(all, s)
	}
	return all, nil
}

// checkedBy returns up to when lists that were checked at a time count as checked. dnf never checks a DVD again, and
// some repositories that seldom change only every two weeks.
func checkedBy(r rpm.Repository, at, now time.Time) time.Time {
	const week = 7 * 24 * time.Hour
	if len(r.Indexes) > 0 && strings.HasPrefix(r.Indexes[0], "file:") {
		return now
	}
	expire, err := api.ParseDuration(r.Value("metadata_expire"))
	if err != nil || expire <= week {
		return at
	}
	return at.Add(min(expire-week, week, now.Sub(at)))
}

// cache returns the directory with the machine's lists.
func (m *Manager) cache(ctx context.Context) string {
	config, _ := durable.ReadFile(m.Path("etc/dnf/dnf.conf"), maxConfig) // dnf works without it
	if found := ownCache.FindSubmatch(config); found != nil {
		return m.Path(string(found[1]))
	}
	return m.Path(m.dialect(ctx).folders.Mirrors)
}

// fixedRelease reports whether $releasever names a minor release. On Amazon Linux it does unless it is set to latest.
func (m *Manager) fixedRelease(ctx context.Context) bool {
	for _, dir := range slices.Backward(m.folders(ctx).Vars) {
		if release, ok := m.Fact(dir + "/releasever"); ok {
			return strings.Contains(release, ".")
		}
	}
	return m.Facts().ID == "amzn"
}

// newestPrimary returns the list of packages of a repository in a cache, or "". dnf touches it after each
// successful check. Its directory is called ID-HASH.
func newestPrimary(cache, id string) (path string) {
	var newest time.Time
	found, _ := filepath.Glob(filepath.Join(cache, id+"-"+strings.Repeat("[0-9a-f]", 16), "repodata", "*primary*"))
	for _, file := range found {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(newest) {
			path, newest = file, info.ModTime()
		}
	}
	return path
}
