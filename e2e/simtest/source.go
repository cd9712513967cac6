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

const listName = "main/binary-" + arch + "/Packages"

func indexURL(of OS) string { return sourceURL + of.suite() + "InRelease" }

// Source is a signed source of security updates, which the scans of all machines see.
type Source struct {
	// Keyring is the file with its public key.
	Keyring string

	fleet *Fleet
	key   *openpgp.Entity
	// The lock of the fleet guards these.
	versions map[string]string // by package
	files    map[string][]byte // by the path below sourceURL
	trouble  sourceTrouble
}

// sourceTrouble is what Reject and UseVendor have set.
type sourceTrouble struct {
	rejected string
	vendor   bool
}

// Serve starts the package source, with the packages that machines have at first, and lets the node fetch from it.
func (f *Fleet) Serve() *Source {
	t := f.T
	t.Helper()
	key, err := openpgp.NewEntity("distribution", "", "", &packet.Config{Algorithm: packet.PubKeyAlgoEdDSA})
	require.NoError(t, err)
	s := &Source{Keyring: filepath.Join(t.TempDir(), "key.gpg"), fleet: f, key: key, versions: f.baseSystem(), files: map[string][]byte{}}
	var public bytes.Buffer
	require.NoError(t, key.Serialize(&public))
	require.NoError(t, os.WriteFile(s.Keyring, public.Bytes(), 0o600))
	base := &Release{}
	for name, version := range s.versions {
		base.Packages = append(base.Packages, Package{name, version})
	}
	s.Release(base)
	ln, err := f.Net.Host(SourceIP).Listen(t.Context(), &net.ListenConfig{}, "tcp", SourceIP+":80")
	require.NoError(t, err)
	server := &http.Server{Handler: s, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(ln) }()
	t.Cleanup(func() { _ = server.Close() })
	f.Set("", api.SettingMirrorOrigins, SourceIP)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.source = s
	return s
}

// Release replaces versions of packages in both releases of the distribution, with the fault of r. The files of the
// versions before vanish.
func (s *Source) Release(r *Release) {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	clear(s.files)
	for _, release := range []OS{Bookworm, Trixie} {
		for _, p := range r.Packages {
			s.versions[p.Name] = p.Version
			s.fleet.origins[Package{p.Name, release.Version(p.Version)}] = r
		}
		s.write(release)
	}
}

// Reject makes the package managers refuse the source's index with an error, so that they find no updates. "" ends that.
func (s *Source) Reject(why string) {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	s.trouble.rejected = why
}

// UseVendor gives all machines a second source at VendorIP, or takes it away.
func (s *Source) UseVendor(use bool) {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	s.trouble.vendor = use
}

func (f *Fleet) sourceTrouble() sourceTrouble {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.source == nil {
		return sourceTrouble{}
	}
	return f.source.trouble
}

// write writes the files of a release. The caller holds the lock.
func (s *Source) write(release OS) {
	f := s.fleet
	var list []byte
	for _, name := range slices.Sorted(maps.Keys(s.versions)) {
		version := release.Version(s.versions[name])
		file := fmt.Sprintf("pool/%s_%s.deb", name, version)
		content := []byte(file)
		s.files["/"+file] = content
		list = fmt.Appendf(list, "Package: %s\nVersion: %s\nArchitecture: %s\nFilename: %s\nSize: %d\nSHA256: %x\n\n", name, version, arch, file, len(content), sha256.Sum256(content))
	}
	var index bytes.Buffer
	w, err := clearsign.Encode(&index, s.key.PrivateKey, nil)
	require.NoError(f.T, err)
	fmt.Fprintf(w, "Origin: Debian\nLabel: Debian-Security\nSuite: stable-security\nCodename: %s-security\nSHA256:\n %x %d %s\n", release, sha256.Sum256(list), len(list), listName)
	require.NoError(f.T, w.Close())
	s.files[release.suite()+listName] = list
	s.files[release.suite()+"InRelease"] = index.Bytes()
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
	all := []api.PackageIndex{{URL: indexURL(m.Record().Source), Lists: []string{listName}}}
	if m.fleet.sourceTrouble().vendor {
		all = append(all, api.PackageIndex{URL: "http://" + VendorIP + "/dists/stable/InRelease", Lists: []string{listName}})
	}
	return all, nil
}

func (m *manager) Updates(context.Context) (all []api.PackageUpdate, _ error) {
	if m.fleet.sourceTrouble().rejected != "" {
		return nil, nil
	}
	r, offered := m.Record(), m.fleet.offered()
	for _, name := range slices.Sorted(maps.Keys(offered)) {
		candidate := r.Source.Version(offered[name])
		if r.Packages[name] != "" && Older(r.Packages[name], candidate) {
			all = append(all, api.PackageUpdate{
				Name: name, Arch: arch, Installed: r.Packages[name], Candidate: candidate, Security: true, Held: slices.Contains(r.Pinned, name),
			})
		}
	}
	return all, nil
}
