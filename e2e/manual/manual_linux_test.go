package manual

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// readers are the paths through the manual, longest first. Each has a network of its own.
var readers = []struct {
	name string
	read func(*reader)
}{
	{"tutorial", followsTheTutorial},
	{"checkout", buildsInACheckout},
	{"without a terminal", automatesTheTutorial},
	{"hand-over", handsOver},
	{"patches", patchesMachines},
	{"setup by hand", patchesAFleet},
	{"deployment", deploysServices},
	{"containers", runsContainers},
	{"quickstart", followsTheQuickStart},
	{"rollouts", steersRollouts},
	{"without packages", runsWithoutPackages},
	{"keys", sharesKeys},
	{"release upgrade", upgradesDebian},
	{"sites", feedsAShipFromAStick},
	{"sign-in", letsPeopleIn},
}

// TestManual prints each command with its output; run it with -v to see them.
func TestManual(t *testing.T) {
	if os.Getenv("REDFLAG_MANUAL") == "" {
		t.Skip("make test-manual runs this test")
	}
	m := newManual(t)
	var finished atomic.Int64
	// t.Parallel would start them in any order, and the longest reader would often be left alone at the end.
	var running errgroup.Group
	running.SetLimit(harness.Must(strconv.Atoi(flag.Lookup("test.parallel").Value.String())))
	for _, r := range readers {
		running.Go(func() error {
			t.Run(r.name, func(t *testing.T) {
				r.read(newReader(t, m))
				finished.Add(1)
			})
			return nil
		})
	}
	require.NoError(t, running.Wait())
	t.Cleanup(func() {
		allFinished := int(finished.Load()) == len(readers)
		for path, p := range m.pages {
			for _, message := range p.outputErrors(path, allFinished) {
				t.Error(message)
			}
			if !allFinished {
				continue
			}
			for _, call := range p.untyped(m.history) {
				t.Errorf("no reader types this command of %s: %s", path, call)
			}
		}
	})
}

// manual is what all readers share.
type manual struct {
	deb   string
	pages map[string]*page

	mu      sync.Mutex
	history []string // the commands that have succeeded
}

func newManual(t *testing.T) *manual {
	t.Helper()
	debs, _ := filepath.Glob(filepath.Join(repository, "dist", "redflag_*_"+runtime.GOARCH+".deb"))
	require.Len(t, debs, 1, "make package builds the package")
	return &manual{deb: debs[0], pages: loadPages(t)}
}

var comment = regexp.MustCompile(` # .*`)

// remember records commands that have succeeded, and compares their output with the page that they come from.
func (r *reader) remember(commands, output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history = append(r.history, comment.ReplaceAllString(commands, ""))
	var later []expectation
	for _, e := range r.expected {
		if strings.Contains(commands, e.command) {
			e.output.compare(output, e.values)
		} else {
			later = append(later, e)
		}
	}
	r.expected = later
}

// expectation is a command that a reader has taken from a page and not yet run, with the output that the page shows.
type expectation struct {
	command string
	output  *excerpt
	values  []string
}

// reader follows pages, with machines that reach only each other.
type reader struct {
	*manual
	t        *testing.T
	network  *netlab.Switch
	machines []*machine
	hosts    string        // their /etc/hosts
	patience time.Duration // of new machines
	expected []expectation
}

func newReader(t *testing.T, m *manual) *reader {
	t.Helper()
	r := &reader{manual: m, t: t, patience: testwait.Patience}
	r.needs("apt", "sudo", "curl")
	lab, err := netlab.New()
	if err != nil {
		tier.Missing(t, err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	r.network, err = lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	return r
}

// needs skips the reader unless these programs are installed.
func (r *reader) needs(programs ...string) {
	r.t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			tier.Missing(r.t, name+" is not on this machine")
		}
	}
}

// bareMachine boots NAME.example.org, without RedFlag and without package sources.
func (r *reader) bareMachine(name string, shared ...string) *machine {
	r.t.Helper()
	host, err := r.network.Host(netlab.Link{})
	require.NoError(r.t, err)
	container := systemdtest.Boot(r.t, systemdtest.Config{Name: name, Network: "/run/netns/" + host.NS, Shared: shared})
	m := &machine{system: container, reader: r, name: name, ip: host.IP, root: container.Path("/"), patience: r.patience}
	m.logIn()
	m.run(`rm -rf /etc/apt/apt.conf.d/* /etc/dpkg/dpkg.cfg.d/* /etc/{resolv.conf,environment}
echo 'hosts: files' >/etc/nsswitch.conf`)
	r.add(m)
	return m
}

// add makes a machine and the others known to each other.
func (r *reader) add(m *machine) {
	r.t.Helper()
	r.machines = append(r.machines, m)
	r.resolve(m, m.name+".example.org")
}

// resolve makes names resolve to a machine. As on Debian, a machine resolves its own name to 127.0.1.1.
func (r *reader) resolve(to *machine, names ...string) {
	r.t.Helper()
	r.hosts += to.ip + " " + strings.Join(names, " ") + "\n"
	for _, m := range r.machines {
		own := fmt.Sprintf("%s %s.example.org", m.ip, m.name)
		hosts := "127.0.0.1 localhost\n" + strings.Replace(r.hosts, own, fmt.Sprintf("127.0.1.1 %s.example.org %[1]s", m.name), 1)
		tee := m.Command(r.t.Context(), "tee", "/etc/hosts")
		tee.Stdin = strings.NewReader(hosts)
		require.NoError(r.t, tee.Run())
	}
}

// machine boots a machine, and installs the package as the manual says.
func (r *reader) machine(name string) *machine {
	r.t.Helper()
	m := r.bareMachine(name)
	m.fetch("dist", r.deb)
	r.open("deployment.md").with("amd64", runtime.GOARCH).through("apt install", m)
	return m
}

// hurry shortens the waits of a cluster.
const hurry = "redflag settings set rollout.soak=0s poll.idle=1s poll.pending=300ms poll.downloading=300ms poll.installing=300ms poll.failing=300ms cluster.promote_after=1s"

// closedDay returns a day for the windows of examples, so that no result depends on the hour.
func closedDay() string { return time.Now().AddDate(0, 0, 3).Weekday().String() }

// firstCredential is the file that the service of the first node writes.
const firstCredential = "/var/lib/redflag-node/operator.json"

// operate makes m the computer of the operator of a new cluster, which has no keys yet.
func (m *machine) operate(first *machine) {
	m.t.Helper()
	first.await("redflag nodes --credential "+firstCredential, "leader")
	m.fetch(".config/redflag", first.path(firstCredential))
	// Deriving keys from passphrases and compressing binaries would take most of the test's time.
	m.run("export REDFLAG_PLAIN_KEYS=true REDFLAG_ZSTD=0\n" + hurry)
}

// cluster makes m the only node of a cluster, and the operator's computer.
func (m *machine) cluster() {
	m.t.Helper()
	m.write("/etc/redflag/node.yaml", m.open("deployment.md").file("id: eu1"))
	m.run("systemctl start redflag-node")
	m.operate(m)
	m.run("redflag keys init")
}

// enrol pastes the enrolment line of a new token on a machine, whose agent may then change the system.
func (m *machine) enrol(agent *machine, labels string) {
	m.t.Helper()
	agent.run(withSystem(lineIn(m.run("redflag token create --region eu-west --label " + labels))))
	m.awaitAgent(agent.name)
}

func (m *machine) awaitAgent(name string) {
	m.t.Helper()
	m.await("redflag agents", "^"+name+" .* idle ")
}

func (m *machine) awaitNode(name, role string) {
	m.t.Helper()
	m.await("redflag nodes", "^"+name+" .* "+role+" +alive ")
}

// awaitRollout waits for the success of the rollout that a command has printed.
func (m *machine) awaitRollout(output string) {
	m.t.Helper()
	m.run("redflag rollout show " + rolloutIn(output) + " --watch")
}
