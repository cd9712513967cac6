package manual

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestShownOutputMayDifferOnlyInValues(t *testing.T) {
	matches := func(shown, printed string) bool {
		e := &excerpt{text: shown}
		e.compare(printed, []string{"NAME", "berlin"})
		return len(e.closest.missing) == 0
	}
	for shown, printed := range map[string]string{
		"a   b\n\n…\nd":                      "first\n a\tb\nc\nd\nlast",
		"saved as …/enrol.sh … now":          "saved as /home/you/enrol.sh now",
		"1 machine has 2 fixes":              "12 machines have 1 fix",
		"2 policies pass":                    "1 policy passes",
		"690 B in 350µs at 8 kbit/s":         "1.2 KiB in 1m3.5s at 1.5 Mbit/s",
		"seen just now, scanned 3s ago":      "seen 2m ago, scanned just now",
		"from Tue 2027-01-12 06:00 CET":      "from Sat 2028-11-02 23:59 UTC",
		"sunday 02:00-05:00 Europe/Berlin":   "Friday 02:00-05:00 Etc/UTC",
		"at 2027-01-01T21:07:33Z":            "at 2027-02-01T01:00:00.25+01:00",
		"r-01K9:till-1 via 10.0.0.7:7420":    "r-01MBA654F1PHFEZCY1KJ743FTD:till-1 via 127.0.0.1:44359",
		"root 22653e… key 896ea48e0197 here": "root c66fc1190b2e59b6 key 123456789012 here",
		"agent 1.1.0":                        "agent 1.0.0.20270102011029+g73c94002",
		"rfc1.…":                             "rfc1.eyJz-x",
		"site NAME":                          "site berlin",
		"NAME SIZE":                          "NAME SIZE",
		"Passphrase:":                        "50 %\x1b[K\x1b[1mPassphrase:\x1b[0m \r\n",
	} {
		assert.True(t, matches(shown, printed), "%q stands for %q", shown, printed)
	}
	for shown, printed := range map[string]string{
		"a\nb":             "b\na",
		"a\na":             "a",
		"a … b":            "a\nb",
		"healthy":          "not healthy",
		"All is well":      "All is well, except for till-1",
		"3 succeeded of 3": "3 failed of 3",
		"3 machines":       "no machines",
		"redflag agent":    "redflag agents",
		"used 3 MB":        "used 3s",
		"seen 3s ago":      "seen never",
		"eu1 leader":       "us1 leader",
		"ID STATE":         "ID KIND STATE",
		"rfc1.…":           "",
	} {
		assert.False(t, matches(shown, printed), "%q does not stand for %q", shown, printed)
	}
}

func TestShownOutputNeedsOneReaderWhoSeesIt(t *testing.T) {
	p := parsePage(t, "```sh\ncd\nredflag status\n```\n\n```text\n…\nAll is well.\n```\n\n```sh\nls\n```\n\nA mail:\n\n```text\nHello\n```\n")
	m := &manual{pages: map[string]*page{"a.md": p}}
	sees := func(output string) {
		r := &reader{manual: m, t: t}
		r.remember("sudo "+r.open("a.md").skipTo("status").take(), output)
		r.remember("redflag status", "All is well.") // not the command of the page
	}
	piping := &reader{manual: m, t: t}
	piping.remember(piping.open("a.md").skipTo("status").takeForPipe()+" | wc -l", "1")
	require.Empty(t, p.outputErrors("a.md", false))
	require.Equal(t, []string{"a.md:7 shows output that no reader compares, of: redflag status"}, p.outputErrors("a.md", true))
	sees("1 problem")
	require.Equal(t, []string{"a.md:8 shows: All is well.\nbut the command printed:\n1 problem"}, p.outputErrors("a.md", false))
	sees("All is well.")
	sees("2 problems")
	require.Empty(t, p.outputErrors("a.md", true))
}

var scaffolding = regexp.MustCompile(`(?m)\|\| *(true|:)|(^|[;|&(]|\bdo) *(until|while|awk|sleep|grep -q\w*) `)

// A person waits, copies an ID and reads an error by themselves. A reader has until, with and fails for that.
func TestPagesShowNoScaffolding(t *testing.T) {
	for _, command := range []string{"a || true", "until a; do b; done", "id=$(a | awk '{ print $1 }')", "a\nsleep 1", "a | grep -q b"} {
		require.Regexp(t, scaffolding, command)
	}
	require.NotRegexp(t, scaffolding, "redflag logs --until 1h | grep sleep")
	for path, p := range loadPages(t) {
		for _, c := range p.commands {
			if scaffolding.MatchString(comment.ReplaceAllString(c.text, "")) {
				t.Errorf("%s shows what only a test needs: %s", path, c.text)
			}
			if c.output != nil {
				assert.Regexp(t, `\w`, c.output.text, "%s:%d leaves out all output", path, c.output.line)
			}
		}
	}
}
