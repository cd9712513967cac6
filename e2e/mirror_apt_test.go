//go:build linux

package e2e

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestAptByTheMeshBehavesLikeApt looks at what an administrator notices of a transport: times of
// files, the download limit, progress, and a scheme that is switched off.
func TestAptByTheMeshBehavesLikeApt(t *testing.T) {
	t.Parallel()
	r := newPrivateRoot(t)
	s := newPatchSource(t, r)
	s.publish("1.0", map[string]int{"large": 3 << 20, "small": 1 << 10})
	built := time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, name := range []string{"large", "small"} {
		require.NoError(t, os.Chtimes(s.pool(name, "1.0"), built, built))
	}
	s.use(r)
	r.must("redflag agent packages enable && apt-get -q update")

	began := time.Now()
	status := r.must("apt-get -qy -o Acquire::http::Dl-Limit=600 -o APT::Status-Fd=1 --download-only install large")
	require.Greater(t, time.Since(began), 4*time.Second, "3 MiB at 600 KiB/s")
	require.Regexp(t, `dlstatus:1:[1-7]\d\.`, status, "apt shows a part of the package")
	r.must("apt-get -qy --download-only install small")
	for _, name := range []string{"large", "small"} {
		require.Equal(t, []string{"redflag"}, s.requests(name, "1.0"))
		require.Equal(t, strconv.FormatInt(built.Unix(), 10), r.must("stat -c %Y /var/cache/apt/archives/"+name+"_*.deb"))
	}

	r.write("/etc/apt/apt.conf.d/50https-only", `Dir::Bin::Methods::http "false";`, 0o644)
	require.Contains(t, r.must("! apt-get -q download small"), "explicitly disabled")
}
