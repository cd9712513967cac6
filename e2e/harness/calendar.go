//go:build linux

package harness

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
)

// Calendar is the date that the processes of one build of redflag see. The machine's clock stays as it is. A running
// process does not follow a jump, so stop all before it.
type Calendar struct {
	// Binary is the build that follows the calendar.
	Binary string

	t     *testing.T
	jumps *os.File // pairs of numbers: from which real second on the calendar is how many seconds ahead
}

// convertCode converts the variable %[1]s, a second of the real clock, with the bytes in jumps. A second from %[2]d on is
// on the calendar already.
const convertCode = `for actual := %[1]s; actual < %[2]d && len(jumps) >= 8; jumps = jumps[8:] {
	var pair uint64;
	for _, b := range []byte(jumps[:8]) { pair = pair<<8 | uint64(b) };
	if int64(pair>>32) <= actual { %[1]s = actual + int64(uint32(pair)) }
}`

// readCode reads the file %[2]q into jumps, with the system calls of the package %[1]s.
const readCode = `; var buf [1024]byte; fd, _ := %[1]s.Open(%[2]q, %[1]s.O_CLOEXEC, 0); n, _ := %[1]s.Read(fd, buf[:]); %[1]s.Close(fd); jumps := buf[:max(n, 0)]; `

// readOnceCode is readCode for time.Now, which timers call where no system call is allowed. An edit cannot add a variable,
// so it uses a field that UTC leaves empty.
const readOnceCode = `if utcLoc.extend == "" { b, _ := readFile(%q); utcLoc.extend = string(b) }; jumps := utcLoc.extend; `

// NewCalendar builds a redflag in which the present and the times of files follow the calendar, for up to 128 jumps.
func NewCalendar(t *testing.T) *Calendar {
	t.Helper()
	jumps, err := os.CreateTemp("/dev/shm", "redflag-calendar-") // private roots share /dev
	require.NoError(t, err)
	t.Cleanup(func() {
		jumps.Close()
		os.Remove(jumps.Name())
	})
	require.NoError(t, jumps.Chmod(0o644))
	path, err := compat.BuildEdited(t.Context(), t.TempDir(), calendarEdits(jumps.Name())...)
	require.NoError(t, err)
	return &Calendar{Binary: path, t: t, jumps: jumps}
}

// calendarEdits changes each place where a time comes from the kernel, to follow the jumps in a file.
func calendarEdits(file string) []compat.Edit {
	horizon := time.Now().Add(12 * time.Hour).Unix()
	convert := func(variable string) string {
		return strings.ReplaceAll(fmt.Sprintf(convertCode, variable, horizon), "\n", " ")
	}
	modified := fmt.Sprintf(readCode, "syscall", file) + convert("fs.sys.Mtim.Sec")
	changed := fmt.Sprintf(readCode, "unix", file) + convert("st.Ctim.Sec")
	return []compat.Edit{
		compat.ClockEdit(fmt.Sprintf(readOnceCode, file) + convert("sec")),
		{Package: "os", File: "stat_linux.go", After: "fs.size = fs.sys.Size", Code: modified},
		{Package: "redflag/agent/packages/apt", File: "ctime_unix.go", After: "return time.Time{}\n\t}", Code: changed},
	}
}

// Jump moves the calendar to a time that is at least a day ahead of the real one.
func (c *Calendar) Jump(to time.Time) {
	c.t.Helper()
	from := time.Now().Truncate(time.Second).Add(time.Second) // files of this second keep their date
	require.NoError(c.t, binary.Write(c.jumps, binary.BigEndian, []uint32{uint32(from.Unix()), uint32(to.Unix() - from.Unix())}))
	time.Sleep(time.Until(from))
}
