package simtest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	"github.com/ProtonMail/go-crypto/openpgp/packet"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

const (
	suite    = "/dists/stable/"
	listName = "main/binary-" + arch + "/Packages"
)

// Source is a signed source of security updates, which the scans of all machines see.
type Source struct {
	// Keyring is the file with its public key.
	Keyring string

	fleet *Fleet
	key   *openpgp.Entity
	// The lock of the fleet guards these.
	versions map[string]string // by package
	files    map[string][]byte // by the path below sourceURL
}

// Serve starts the package source, with the packages that machines have at first, and lets the node fetch from it.
func (f *Fleet) Serve() *Source {
	t := f.T
	t.Helper()
	key, err := openpgp.NewEntity("distribution", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
	require.NoError(t, err)
	s := &Source{Keyring: filepath.Join(t.TempDir(), "key.gpg"), fleet: f, key: key, versions: map[string]string{}, files: map[string][]byte{}}
	var public bytes.Buffer
	require.NoError(t, key.Serialize(&public))
	require.NoError(t, os.WriteFile(s.Keyring, public.Bytes(), 0o600))
	s.Release("base", "", baseSystem())
	ln, err := f.Net.Host(sourceIP).Listen(t.Context(), &net.ListenConfig{}, "tcp", sourceIP+":80")
	require.NoError(t, err)
	server := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	f.Set("", api.SettingMirrorOrigins, sourceIP)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.source = s
	return s
}

// Release replaces versions of packages. A machine records the install of a patch set under the name of the release that
// the set has frozen, and shows its fault.
func (s *Source) Release(name string, fault Fault, versions map[string]string) {
	f := s.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.Copy(s.versions, versions)
	var list []byte
	for _, p := range slices.Sorted(maps.Keys(s.versions)) {
		file, content := fmt.Sprintf("pool/%s_%s.deb", p, s.versions[p]), []byte(p+" "+s.versions[p])
		s.files["/"+file] = content
		list = fmt.Appendf(list, "Package: %s\nVersion: %s\nArchitecture: %s\nFilename: %s\nSize: %d\nSHA256: %x\n\n", p, s.versions[p], arch, file, len(content), sha256.Sum256(content))
	}
	var index bytes.Buffer
	w, err := clearsign.Encode(&index, s.key.PrivateKey, nil)
	require.NoError(f.T, err)
	fmt.Fprintf(w, "Origin: Example\nLabel: Example-Security\nSuite: stable-security\nSHA256:\n %x %d %s\n", sha256.Sum256(list), len(list), listName)
	require.NoError(f.T, w.Close())
	s.files[suite+listName], s.files[suite+"InRelease"] = list, index.Bytes()
	f.releases = append(f.releases, &Release{
		Artifact: api.PatchesArtifact, Version: name, Fault: fault, Packages: versions, index: fmt.Sprintf("%x", sha256.Sum256(index.Bytes())),
	})
}

// ServeHTTP implements http.Handler.
func (s *Source) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.fleet.mu.Lock()
	content, ok := s.files[strings.TrimPrefix(r.URL.Path, "/debian")]
	s.fleet.mu.Unlock()
	if !ok {
		http.NotFound(w, r)
		return
	}
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
}

// offered returns the versions that the source has, or nil without a source.
func (f *Fleet) offered() map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.source == nil {
		return nil
	}
	return maps.Clone(f.source.versions)
}

func (m *manager) Indexes(context.Context) ([]api.PackageIndex, error) {
	if m.fleet.offered() == nil {
		return nil, nil
	}
	return []api.PackageIndex{{URL: sourceURL + suite + "InRelease", Lists: []string{listName}}}, nil
}

func (m *manager) Updates(context.Context) (all []api.PackageUpdate, _ error) {
	r, offered := m.Record(), m.fleet.offered()
	for _, name := range slices.Sorted(maps.Keys(offered)) {
		if Older(r.Packages[name], offered[name]) {
			all = append(all, api.PackageUpdate{
				Name: name, Arch: arch, Installed: r.Packages[name], Candidate: offered[name], Security: true, Held: slices.Contains(r.Pinned, name),
			})
		}
	}
	return all, nil
}
