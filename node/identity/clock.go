package identity

import (
	"regexp"
	"runtime/debug"
	"sync"
	"time"
)

// commitTime finds the time of a commit in the version of a module.
var commitTime = regexp.MustCompile(`[-.](\d{14})-[0-9a-f]{12}$`)

// BuiltAfter returns a time at which this program did not exist yet. A clock that shows an earlier time is
// wrong. The result is the time of the latest commit that the program is known to contain: its own commit,
// if it was built in a repository, or the commit of a module that it uses.
var BuiltAfter = sync.OnceValue(func() time.Time {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return time.Time{}
	}
	return latestCommit(info)
})

func latestCommit(info *debug.BuildInfo) (latest time.Time) {
	consider := func(layout, text string) {
		if at, err := time.Parse(layout, text); err == nil && at.After(latest) {
			latest = at
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.time" {
			consider(time.RFC3339, s.Value)
		}
	}
	for _, m := range info.Deps {
		if found := commitTime.FindStringSubmatch(m.Version); found != nil {
			consider("20060102150405", found[1])
		}
	}
	return latest
}
