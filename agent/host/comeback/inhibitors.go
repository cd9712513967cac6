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
)

// Inhibiting returns the inhibitors that block a shutdown. The agent asks for them itself, because systemd before version
// 257 does not apply them to root. As for systemctl, a machine whose logind does not answer has none.
func Inhibiting(ctx context.Context, sys *system.System) Obstacles {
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

func parseInhibitors(out string) (all Obstacles) {
	for _, f := range inhibitorFields.FindAllStringSubmatch(out, -1) {
		if f[4] != "block" || !slices.Contains(strings.Split(f[1], ":"), "shutdown") { // the mode block-weak does not apply to root
			continue
		}
		reason := strconv.Quote(unescape(f[2])) + " inhibits a shutdown: " + strconv.Quote(unescape(f[3]))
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
