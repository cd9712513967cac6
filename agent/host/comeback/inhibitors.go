package comeback

import (
	"context"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/internal/base/text"
)

const (
	// dirInhibitors has an entry for each inhibitor that logind knows.
	dirInhibitors = "run/systemd/inhibit"
	// answerTime is how long systemd or a container engine may take to answer.
	answerTime = time.Minute
	// maxQuoted limits a name or a text of another program in a reason, in bytes.
	maxQuoted = 80
	// ofDesktop is the reason of the inhibitor that GNOME and its forks hold for as long as somebody is logged in.
	ofDesktop = "user session inhibited"
)

// inhibitor is a program's request to block a shutdown.
type inhibitor struct{ who, why string }

// Inhibiting returns the inhibitors that speak against a reboot. The agent asks for them itself, because systemd before
// version 257 does not apply them to root.
func Inhibiting(ctx context.Context, sys *system.System) Obstacles {
	return obstaclesAmong(listInhibitors(ctx, sys))
}

// IsShutdownBlocked reports whether any inhibitor blocks a shutdown, even one that is no obstacle.
func IsShutdownBlocked(ctx context.Context, sys *system.System) bool {
	return len(listInhibitors(ctx, sys)) > 0
}

// listInhibitors asks logind. As for systemctl, a machine whose logind does not answer has none.
func listInhibitors(ctx context.Context, sys *system.System) []inhibitor {
	if entries, _ := os.ReadDir(sys.Path(dirInhibitors)); len(entries) == 0 || !sys.HasSystemd() { // a machine without logind has no such directory
		return nil
	}
	const logind = "org.freedesktop.login1"
	out, _ := process.Ask(ctx, process.Question{
		Argv: []string{"busctl", "call", logind, "/org/freedesktop/login1", logind + ".Manager", "ListInhibitors"}, Timeout: answerTime,
	})
	return parseInhibitors(out)
}

// inhibitorFields matches what, who, why and the mode, as busctl prints them, and the user and the process after them.
var inhibitorFields = regexp.MustCompile(strings.Repeat(`"((?:[^"\\]|\\.)*)" `, 4) + `\d+ \d+`)

func parseInhibitors(out string) (all []inhibitor) {
	for _, f := range inhibitorFields.FindAllStringSubmatch(out, -1) {
		if f[4] == "block" && slices.Contains(strings.Split(f[1], ":"), "shutdown") { // the mode block-weak does not apply to root
			all = append(all, inhibitor{who: unescape(f[2]), why: unescape(f[3])})
		}
	}
	return all
}

func obstaclesAmong(inhibitors []inhibitor) (all Obstacles) {
	for _, i := range inhibitors {
		if i.why == ofDesktop {
			continue
		}
		reason := strconv.Quote(i.who) + " inhibits a shutdown: " + strconv.Quote(i.why)
		if o := (Obstacle{Inhibitors, reason, "wait until systemd-inhibit --list no longer shows it"}); !slices.Contains(all, o) {
			all = append(all, o)
		}
	}
	return all
}

// unescape returns the beginning of a text that has the escapes of C.
func unescape(s string) string {
	if plain, err := strconv.Unquote(`"` + strings.ReplaceAll(s, `\'`, `'`) + `"`); err == nil {
		s = plain
	}
	return text.Head(s, maxQuoted)
}
