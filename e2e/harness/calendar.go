//go:build linux

package harness

import (
	"encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Calendar is the date that the processes of one build of redflag see. The machine's clock stays as it is. A process
// reads the calendar when it starts, so stop all of them before a jump.
type Calendar struct {
	// Binary is the build that follows the calendar.
	Binary string

	t     *testing.T
	jumps *os.File // pairs of numbers: from which real second on the calendar is how many seconds ahead
}

// calendarCode is added to package time.
const calendarCode = `
var calendarFile string

var calendarJumps, _ = readFile(calendarFile)

// OnCalendar converts a second of the real clock. A second in the future is on the calendar already.
func OnCalendar(sec int64) int64 {
	if present, _, _ := runtimeNow(); sec > present+60 {
		return sec
	}
	var ahead uint64
	jumps := dataIO{p: calendarJumps}
	for from, ok := jumps.big8(); ok && int64(from) <= sec; from, ok = jumps.big8() {
		ahead, _ = jumps.big8()
	}
	return sec + int64(ahead)
}
`

// NewCalendar builds redflag with a package time that follows the calendar. The first build takes minutes, because
// nearly every package imports that one. compat.BuildAsRecorded is quicker, but has one date, and leaves the times of files.
func NewCalendar(t *testing.T) *Calendar {
	t.Helper()
	jumps, err := os.CreateTemp("/dev/shm", "redflag-calendar-") // private roots share /dev
	require.NoError(t, err)
	t.Cleanup(func() {
		jumps.Close()
		os.Remove(jumps.Name())
	})
	require.NoError(t, jumps.Chmod(0o644))
	c := &Calendar{Binary: filepath.Join(t.TempDir(), "redflag"), t: t, jumps: jumps}
	goCommand(t, "build", "-overlay", calendarOverlay(t), "-ldflags=-s -w -X time.calendarFile="+jumps.Name(), "-o", c.Binary, "redflag/cmd/redflag")
	return c
}

// calendarOverlay returns a file for go build -overlay that changes each place where a time comes from the kernel.
func calendarOverlay(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	replace := map[string]string{}
	for _, edit := range []struct{ pkg, file, from, to, added string }{
		{"time", "time.go", "sec, nsec, mono := runtimeNow()", "sec, nsec, mono := runtimeNow(); sec = OnCalendar(sec)", calendarCode},
		{"os", "stat_linux.go", "fs.sys.Mtim.Unix()", "time.OnCalendar(fs.sys.Mtim.Sec), fs.sys.Mtim.Nsec", ""},
		{"redflag/agent/packages/apt", "ctime_unix.go", "st.Ctim.Unix()", "time.OnCalendar(st.Ctim.Sec), st.Ctim.Nsec", ""},
	} {
		path := filepath.Join(strings.TrimSpace(goCommand(t, "list", "-f", "{{.Dir}}", edit.pkg)), edit.file)
		source := string(Must(os.ReadFile(path)))
		require.Equal(t, 1, strings.Count(source, edit.from), "%s has changed: adapt this edit", path)
		replace[path] = filepath.Join(dir, edit.file)
		require.NoError(t, os.WriteFile(replace[path], []byte(strings.Replace(source, edit.from, edit.to, 1)+edit.added), 0o600))
	}
	overlay := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlay, Must(json.Marshal(map[string]any{"Replace": replace})), 0o600))
	return overlay
}

// Jump moves the calendar to a time that is at least a day ahead of the real one.
func (c *Calendar) Jump(to time.Time) {
	c.t.Helper()
	from := time.Now().Truncate(time.Second).Add(time.Second) // files of this second keep their date
	require.NoError(c.t, binary.Write(c.jumps, binary.BigEndian, []int64{from.Unix(), to.Unix() - from.Unix()}))
	time.Sleep(time.Until(from))
}
