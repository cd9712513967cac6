//go:build linux

package scale

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

const (
	machineKinds       = 50
	packagesPerMachine = 600
	// months is the number of states that each machine goes through.
	months = 2
)

// machineKind and stage are the file of examples/fleet --kinds.
type machineKind struct {
	Labels map[string]string `json:"labels"`
	Stages []stage           `json:"stages"`
}

type stage struct {
	Packages []api.Package `json:"packages"`
	Scan     api.Inventory `json:"scan"`
}

// distribution has real repositories with the updates of some months.
type distribution struct {
	sources []*harness.AptSource
	updates [months][]api.PackageUpdate
}

// buildPackages is a script that makes version 2.0 of the packages in $names, with $change in their changelogs.
const buildPackages = `for name in $names; do
	mkdir -p $name/DEBIAN $name/usr/share/doc/$name
	printf 'Package: %s\nVersion: 2.0\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n' $name > $name/DEBIAN/control
	printf '%s (%s) stable; urgency=medium\n\n  * %s\n\n -- nobody <nobody@example.invalid>  Mon, 05 Jan 2026 10:00:00 +0000\n\n' \
		$name 2.0 "$change" $name 1.0 'First release.' | gzip > $name/usr/share/doc/$name/changelog.Debian.gz
	dpkg-deb -Zgzip --root-owner-group --build $name www/pool/${name}_2.0_all.deb
done`

// newDistribution publishes a number of updates for each month. Two thirds of them are security updates.
func newDistribution(t *testing.T, monthly int) *distribution {
	t.Helper()
	d := &distribution{}
	d.addSource(t, "Test-Security", "Fix CVE-2026-1001 and CVE-2026-1002.", monthly*2/3)
	d.addSource(t, "Test", "Fix a crash.", monthly/3)
	return d
}

func (d *distribution) addSource(t *testing.T, label, change string, monthly int) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := harness.NewAptSource(t, ln)
	s.Label = label
	var names []string
	for i := range months * monthly {
		names = append(names, fmt.Sprintf("lib%s%d", strings.ToLower(label), i))
	}
	s.Sh(fmt.Sprintf("names='%s' change='%s'\n%s", strings.Join(names, " "), change, buildPackages))
	s.Index()
	for i, name := range names {
		file := harness.Must(os.ReadFile(s.Pool(name, "2.0")))
		d.updates[i/monthly] = append(d.updates[i/monthly], api.PackageUpdate{
			Name: name, Arch: "all", Installed: "1.0", Candidate: "2.0", Security: strings.HasSuffix(label, "Security"),
			URL: "http://" + s.Host + "/pool/" + filepath.Base(s.Pool(name, "2.0")), SHA256: fmt.Sprintf("%x", sha256.Sum256(file)), Size: int64(len(file)),
		})
	}
	d.sources = append(d.sources, s)
}

// writeKinds writes the file for examples/fleet, and returns its path. The machines of the first kind are the canaries.
func (d *distribution) writeKinds(t *testing.T) string {
	t.Helper()
	kinds := make([]machineKind, machineKinds)
	for i := range kinds {
		kinds[i].Labels = map[string]string{"ring": "rest", "role": fmt.Sprint("role", i%10)}
		for month := range months {
			kinds[i].Stages = append(kinds[i].Stages, d.stageOf(i, month))
		}
	}
	kinds[0].Labels["ring"] = "canary"
	path := filepath.Join(t.TempDir(), "kinds.json")
	require.NoError(t, os.WriteFile(path, harness.Must(json.Marshal(kinds)), 0o600))
	return path
}

// isBehind reports whether the machines of a kind never install their updates.
func isBehind(kind int) bool { return kind%5 == 4 }

// stageOf returns the state of a kind of machines before the patch day of a month. Each kind has another half of the
// packages that get updates. One kind in ten waits for a reboot.
func (d *distribution) stageOf(kind, month int) stage {
	s := stage{Scan: api.Inventory{
		OS:      api.OSFacts{ID: "debian", Version: "12", Name: "Debian 12", Kernel: "6.1.0-28-amd64", Arch: "amd64"},
		Manager: "apt",
	}}
	for _, source := range d.sources {
		s.Scan.Sources = append(s.Scan.Sources, source.Host)
		s.Scan.Indexes = append(s.Scan.Indexes, api.PackageIndex{URL: "http://" + source.Host + "/dists/stable/InRelease", Lists: []string{"main/binary-all/Packages"}})
	}
	choice := rand.New(rand.NewPCG(uint64(kind), 0))
	for released, updates := range d.updates {
		for _, u := range updates {
			if choice.IntN(2) == 0 {
				continue
			}
			version := u.Installed
			if released < month && !isBehind(kind) {
				version = u.Candidate
			} else if released <= month {
				s.Scan.Updates = append(s.Scan.Updates, u)
			}
			s.Packages = append(s.Packages, api.Package{Kind: api.PackageDeb, Name: u.Name, Arch: u.Arch, Version: version})
		}
	}
	for i := len(s.Packages); i < packagesPerMachine; i++ {
		s.Packages = append(s.Packages, api.Package{Kind: api.PackageDeb, Name: fmt.Sprint("libcommon", i), Arch: "amd64", Version: "1.0-1"})
	}
	s.Scan.Fingerprint = api.NewPackageLines(s.Packages).Digest()
	s.Scan.Pending = len(s.Scan.Updates)
	for _, u := range s.Scan.Updates {
		if u.Security {
			s.Scan.Security++
		}
	}
	if month > 0 && kind%10 == 3 {
		s.Scan.Reboot = "a newer kernel is installed"
	}
	return s
}
