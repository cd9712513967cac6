// Package redflag contains no code. Its tests check rules for all packages of the
// module: which may depend on which, and that each says what it is for.
package redflag

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// layers lists the directories of the product, the lowest layer first. A package may depend on
// its own directory and on lower layers, and not on other directories of its layer.
var layers = [][]string{
	{"internal/wire/bringproto", "internal/wire/copies", "internal/base/memory", "internal/distro/rpmfile", "internal/base/secreturl"},
	{"api", "internal/base/backoff", "internal/deltas/chunkdiff", "payload/internal/compact", "internal/deltas/gziptokens", "internal/net/lan", "internal/wire/rootoffer", "internal/net/sockets", "internal/base/text", "packaging"},
	{"internal/wire/protocol"},
	{"policy/blocked", "internal/base/durable", "internal/distro/excluded", "internal/net/failover", "internal/wire/failures", "internal/wire/footprint", "internal/oidc/idtoken", "internal/notify/incidents", "internal/testing/netlab", "internal/net/outbound", "internal/wire/waits", "ratelimit"},
	{"internal/net/ratelimits", "internal/oidc/issuer", "internal/net/meter", "internal/base/telemetry", "internal/base/textfile"},
	{"internal/base/configfile", "internal/wire/shortpoll"},
	{"trust"},
	{"internal/wire/ownversion", "payload", "stick"},
	{"consensus/state", "internal/deltas/rebuild"},
	{"consensus", "internal/containers/registry", "internal/distro/sources", "p2p", "regions"},
	{"internal/distro/kernelname"},
	{"internal/containers/compose", "internal/deltas/pkgbase"},
	{"internal/deltas/archives", "internal/deltas/deltaproto"},
	{"agent", "node"},
	{"internal/notify", "publish"},
	{"policy/drafting", "publish/ceremony"},
	{"policy"},
	{"cmd"},
}

// rooms lists the layers within directories that consist of many packages. The package of the
// directory itself is above them.
var rooms = map[string][][]string{
	"agent": {
		{"host", "status"},
		{"cluster"},
		{"fetch/imported", "fetch/link", "fetch/local", "fetch/loopback", "fetch/yield"},
		{"fetch/bring", "fetch/swarm", "packages/holdfile", "packages/lists", "packages/patchset"},
		{"packages/dpkg", "packages/transaction"},
		{"packages/conffiles", "packages/rpm"},
		{"packages/debian"},
		{"packages/apt", "packages/dnf", "packages/zypper"},
		{"packages"},
		{"install", "inventory"},
		{"install/patches", "journal"},
		{"fetch"},
		{"fetch/images"},
		{"execute"},
		{"poll"},
	},
	"cmd/redflag": {
		{"internal/approvals", "internal/cli", "internal/demo"},
		{"internal/keys", "internal/login"},
		{"internal/artifacts"},
		{"internal/rollouts"},
		{"internal/patches"},
		{"internal/fleet"},
		{"internal/daemon"},
		{"command"},
	},
	"node": {
		{"commandarchive", "dashboard", "web"},
		{"longpoll"},
		{"mesh", "observed", "replica"},
		{"view"},
		{"access", "metadata"},
		{"nodes", "patching/inventory", "settings"},
		{"missing"},
		{"identity", "logs", "payloads", "presence", "signin"},
		{"events", "mirror", "sites"},
		{"deltas", "images", "patching/advisories"},
		{"patching/compliance", "patching/history", "patching/patches", "patching/patchsets"},
		{"conditions"},
		{"agents", "health", "members", "estimates", "snapshots", "swarms"},
		{"files", "metrics", "polls", "rollouts"},
		{"leader"},
	},
}

// tools lists the directories of programs and packages for tests and measurements. They
// may depend on everything, and no part of the product may depend on them.
var tools = []string{"bench", "e2e", "examples", "internal/testing/memnet", "internal/testing/testissuer", "internal/testing/testport", "internal/testing/testwait", "internal/testing/tier", "packaging/compress", "trust/attack"}

// forbidden lists further dependencies that must not exist, direct or not.
var forbidden = []struct{ from, to, reason string }{
	{"node", "trust/signing", "a node must not be able to sign what may be installed"},
	{"agent", "trust/signing", "an agent must not be able to sign what may be installed"},
	{"agent", "trust/online", "an agent must not be able to sign metadata"},
	{"agent", "consensus", "an agent has no replicated state"},
	{"node", "internal/testing/netlab", "a node must not change networks"},
	{"agent", "internal/testing/netlab", "an agent must not change networks"},
	{"trust/pki", "trust/signing", "members have no offline keys"},
	{"trust/online", "trust/signing", "nodes have no offline keys"},
	{"internal/oidc/idtoken", "github.com", "an upgrade of a library must not change which sign-ins of the log apply"},
	{"consensus/state", "github.com/hashicorp", "the state machine must not know Raft, and must not log"},
}

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Name, Dir string
	Deps                  []string // direct and indirect, without those of tests
}

// path returns the path within the module.
func (p listed) path() string { return strings.TrimPrefix(p.ImportPath, module) }

const module = "redflag/"

// packages lists the packages of the module, as they are built for an operating
// system.
func packages(t *testing.T, goos string) []listed {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-json=ImportPath,Name,Dir,Deps", "./...")
	cmd.Env = append(cmd.Environ(), "GOOS="+goos, "CGO_ENABLED=0")
	out, err := cmd.Output()
	require.NoError(t, err)
	var all []listed
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			require.NotEmpty(t, all)
			return all
		}
		require.NoError(t, err)
		if p.ImportPath != strings.TrimSuffix(module, "/") {
			all = append(all, p)
		}
	}
}

// within reports whether a package is in a directory or below it.
func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// isTool reports whether a package is only for tests and measurements.
func isTool(path string) bool {
	return strings.HasSuffix(path, "test") || slices.ContainsFunc(tools, func(f string) bool { return within(path, f) })
}

// check returns what is wrong with the dependency of a package on another one, or "".
func check(layers [][]string, path, dep string) string {
	from, folder := find(layers, path)
	to, other := find(layers, dep)
	switch {
	case from < 0:
		return path + " is in no layer: add its directory"
	case to < 0:
		return dep + " is in no layer: add its directory"
	case to > from || (to == from && folder != other):
		return path + " depends on " + dep + ", which is not in a lower layer"
	}
	return ""
}

// find returns the layer and the directory of a package, or -1. The longest directory counts, so
// that consensus/state is not part of consensus.
func find(layers [][]string, path string) (level int, folder string) {
	level = -1
	for i, folders := range layers {
		for _, f := range folders {
			if within(path, f) && len(f) > len(folder) {
				level, folder = i, f
			}
		}
	}
	return level, folder
}

// checkAll applies all rules to one dependency.
func checkAll(path, dep string) string {
	for _, f := range forbidden {
		if within(path, f.from) && within(strings.TrimPrefix(dep, module), f.to) {
			return path + " depends on " + dep + ": " + f.reason
		}
	}
	dep, ours := strings.CutPrefix(dep, module)
	if !ours {
		return ""
	}
	if isTool(dep) {
		return path + " depends on " + dep + ", which is for tests and measurements"
	}
	for folder, inner := range rooms {
		room, ok := strings.CutPrefix(path, folder+"/")
		if ok && dep == folder {
			return path + " depends on " + dep + ", which is above it"
		}
		if other, both := strings.CutPrefix(dep, folder+"/"); ok && both {
			return check(inner, room, other)
		}
	}
	return check(layers, path, dep)
}

func TestRules(t *testing.T) {
	for _, allowed := range [][2]string{
		{"node", "redflag/consensus/state"}, {"consensus", "redflag/consensus/state"}, {"agent", "redflag/agent/execute"}, {"trust/signing", "redflag/trust"},
	} {
		require.Empty(t, checkAll(allowed[0], allowed[1]))
	}
	for _, refused := range [][2]string{
		{"api", "redflag/internal/base/telemetry"},
		{"agent", "redflag/node"},
		{"node/replica", "redflag/agent/cluster/nodes"},
		{"consensus", "redflag/p2p/plan"},
		{"consensus/state", "redflag/consensus"},
		{"consensus/state", "github.com/hashicorp/raft"},
		{"agent/execute", "redflag/trust/signing"},
		{"agent/cluster/nodes", "redflag/agent/execute"},
		{"agent/cluster/nodes", "redflag/agent"},
		{"node", "redflag/trust/trusttest"},
		{"node", "redflag/unknown"},
	} {
		require.NotEmpty(t, checkAll(refused[0], refused[1]), "%v", refused)
	}
}

func TestDependencies(t *testing.T) {
	for _, goos := range []string{"linux", "windows"} {
		for _, p := range packages(t, goos) {
			if isTool(p.path()) {
				continue
			}
			for _, dep := range p.Deps {
				if wrong := checkAll(p.path(), dep); wrong != "" {
					t.Errorf("%s: %s", goos, wrong)
				}
			}
		}
	}
}

func TestPackageComments(t *testing.T) {
	for _, p := range packages(t, "linux") {
		files, err := filepath.Glob(filepath.Join(p.Dir, "*.go"))
		require.NoError(t, err)
		var comments []string
		for _, file := range files {
			f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly|parser.ParseComments)
			require.NoError(t, err)
			if f.Doc != nil {
				comments = append(comments, describe(f, file))
			}
		}
		if len(comments) != 1 {
			t.Errorf("%s has %d package comments instead of one", p.path(), len(comments))
		} else if comments[0] != "" {
			t.Errorf("%s: %s", p.path(), comments[0])
		}
	}
}

// describe returns what is wrong with a package comment, or "".
func describe(f *ast.File, file string) string {
	want := "Package " + f.Name.Name + " "
	if f.Name.Name == "main" {
		want = "Command " + filepath.Base(filepath.Dir(file)) + " "
	}
	if !strings.HasPrefix(f.Doc.Text(), want) {
		return "the package comment must start with " + want
	}
	return ""
}

// release matches the commit of a released version, and a version number after a word that introduces one.
var release = regexp.MustCompile(`\b(d6536bc|993e4e2|1fa3513|b90709c|df8abc3d|f9356806|6cdeb001)|(?i: (of|up to|before|since|from|than|release) [0-2]\.\d+\.0\b)`)

// The product knows one version. Only the migration and the readers of stored data know that there were others.
func TestNoCodeForOldPrograms(t *testing.T) {
	for _, p := range packages(t, "linux") {
		files, err := filepath.Glob(filepath.Join(p.Dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			words := strings.Split(strings.TrimSuffix(filepath.Base(file), ".go"), "_")
			if slices.Contains(words, "old") {
				t.Errorf("%s: delete code for old programs, and put \"stored\" into the name of a file that reads stored data", file)
			}
			if isTool(p.path()) || p.path() == "consensus/migrate" || slices.Contains(words, "stored") || slices.Contains(words, "test") {
				continue
			}
			source, err := os.ReadFile(file)
			require.NoError(t, err)
			if found := release.Find(source); found != nil {
				t.Errorf("%s names a released version: %q", file, found)
			}
		}
	}
}
