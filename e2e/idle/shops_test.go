package idle

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/agent/packages/lists"
	"redflag/api"
	"redflag/e2e/simtest"
)

const payloadSize = 1 << 20

// shops is a fleet whose machines have 600 packages, and a firewall on their links.
type shops struct{ *simtest.Fleet }

func simulateShops(t *testing.T, f func(*shops)) {
	t.Helper()
	simtest.RunFleet(t, func(fleet *simtest.Fleet) {
		s := &shops{fleet}
		s.publish("1", payloadSize)
		s.publish("2", payloadSize)
		f(s)
	})
}

// publish publishes a file of random bytes as a version of app.
func (s *shops) publish(version string, size int) {
	s.T.Helper()
	file, content := filepath.Join(s.T.TempDir(), "app"), make([]byte, size)
	_, _ = rand.Read(content)
	require.NoError(s.T, os.WriteFile(file, content, 0o600))
	_, err := s.Publisher.File(s.T.Context(), file, "app", version, nil)
	require.NoError(s.T, err)
}

// addAgent adds a machine, and returns its link.
func (s *shops) addAgent(id, site string) *firewall {
	s.T.Helper()
	m := s.NewMachine(id, site)
	link := &firewall{Host: m.Host}
	m.Config.Sockets, m.Config.Machine = link, packages.With(&system.System{Root: s.T.TempDir(), Metered: new(false)}, newAging())
	m.SetUp(nil)
	return link
}

// roll creates a rollout, and returns a function that reports whether it has succeeded.
func (s *shops) roll(to api.Selector, version string, plan api.Plan) (succeeded func() bool) {
	s.T.Helper()
	id := fmt.Sprint("r", time.Now().UnixMilli())
	if !plan.HasWaves() { // these tests are about machines that download together
		plan.Waves = []api.Wave{{Percent: 100}}
	}
	plan.NoSoak = true
	s.Node.Do(http.MethodPost, "/v1/rollouts", api.CreateRolloutRequest{ID: id, Kind: api.KindInstall, Artifact: "app", Version: version, Selector: to, Plan: plan}, nil)
	return func() bool {
		var r api.Rollout
		s.Node.Do(http.MethodGet, "/v1/rollouts/"+id, nil, &r)
		return r.State == api.RolloutDone && r.Counts[api.StateSucceeded] == r.Agents
	}
}

func (s *shops) install(to api.Selector, version string) {
	s.T.Helper()
	within(s.T, 5*time.Minute, "version "+version+" is installed", s.roll(to, version, api.Plan{}))
}

// aging is the package manager of a machine with 600 packages, which lacks 120 updates and three more each day.
type aging struct {
	since time.Time
}

func newAging() *packages.Manager {
	m := &aging{since: time.Now()}
	return &packages.Manager{Program: m, Lister: m, Scanner: m}
}

func (*aging) Name() string                                        { return "apt" }
func (*aging) Present() bool                                       { return true }
func (*aging) Locked() *bool                                       { return new(false) }
func (*aging) SelfUpgrades(context.Context) string                 { return "" }
func (*aging) RebootReason(context.Context) *string                { return new("") }
func (*aging) Indexes(context.Context) ([]api.PackageIndex, error) { return nil, nil }

func (m *aging) PackagesChanged() time.Time { return m.since }

func (*aging) Simulate(_ context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	return updates, nil
}

func (*aging) Lists(context.Context) ([]lists.Source, error) {
	return []lists.Source{{Name: "main", URLs: []string{"http://deb.example.org/debian"}, Checked: time.Now(), Security: true}}, nil
}

func (*aging) Packages(context.Context) (all []api.Package, _ error) {
	for i := range 600 {
		sum := sha256.Sum256(fmt.Append(nil, i))
		all = append(all, api.Package{Kind: api.PackageDeb, Name: fmt.Sprintf("lib%x", sum[:5]), Version: fmt.Sprintf("%d.%d-%d", sum[5], sum[6], sum[7]), Arch: "amd64"})
	}
	return all, nil
}

func (m *aging) Updates(ctx context.Context) (all []api.PackageUpdate, _ error) {
	installed, _ := m.Packages(ctx)
	for _, p := range installed[:120+3*int(time.Since(m.since)/(day/2))] {
		next := p.Version + "+deb13u1"
		all = append(all, api.PackageUpdate{
			Name: p.Name, Arch: p.Arch, Installed: p.Version, Candidate: next, Security: true, Size: 123456,
			URL: fmt.Sprintf("http://deb.example.org/debian/pool/main/%s_%s_amd64.deb", p.Name, next), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(p.Name))),
		})
	}
	return all, nil
}
