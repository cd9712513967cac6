package simtest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Fault is what is wrong with a release.
type Fault string

// The faults.
const (
	Fails    Fault = "fails"    // its health check does not pass
	Breaks   Fault = "breaks"   // the check passes, but only for BreaksAfter
	Crashes  Fault = "crashes"  // the service of a package stops, which no health check covers
	Isolates Fault = "isolates" // the machine has no network until the release is undone
	Kills    Fault = "kills"    // the machine goes off during the install, until somebody switches it on
)

// BreaksAfter is how long a release with the fault Breaks works.
const BreaksAfter = 20 * time.Minute

// Release is a version of a bundle, or a patch set.
type Release struct {
	Artifact, Version string
	Fault             Fault
	On                []string      // the machines on which the fault shows; empty for all
	Size              int64         // of a bundle's data, in bytes
	NoUndo            bool          // of a bundle: it has no step rollback, so a machine cannot undo it by itself
	Lists             []api.Content // of a patch set: the files that a machine fetches through its mirror
	Packages          []Package     // of a patch set
	Reboots           bool          // of a patch set: its packages ask for a reboot
}

// faultOn returns the fault that the release shows on a machine, or "".
func (r *Release) faultOn(machine string) Fault {
	if r == nil || (len(r.On) > 0 && !slices.Contains(r.On, machine)) {
		return ""
	}
	return r.Fault
}

// String returns the artifact and its version.
func (r *Release) String() string { return r.Artifact + " " + r.Version }

// Release returns a published release, or nil.
func (f *Fleet) Release(artifact, version string) *Release {
	is := func(r *Release) bool { return r.Artifact == artifact && r.Version == version }
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.releases, is); i >= 0 {
		return f.releases[i]
	}
	return nil
}

// Publish signs and publishes a release. Its health check asks the machine whether the artifact works.
func (f *Fleet) Publish(r *Release) (err error) {
	how := &api.Install{Checks: []api.HealthCheck{{Kind: api.CheckCommand, Target: checkProgram + r.Artifact}}, CheckWithin: api.Duration(10 * time.Second)}
	if r.Artifact == api.PatchesArtifact {
		how.Type = api.InstallPatches
		how.Reboot = api.RebootIfNeeded
		how.ContactWithin = api.Duration(10 * time.Minute)
		err = f.publishSet(r, how)
	} else {
		how.Type = api.InstallExec
		_, err = f.Publisher.File(f.T.Context(), f.bundle(r), r.Artifact, r.Version, how)
	}
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.releases = append(f.releases, r)
		for _, p := range r.Packages {
			f.origins[p] = cmp.Or(f.origins[p], r)
		}
	}
	return err
}

// bundle writes the bundle of a release. Its steps are empty, because Machine.run stands in for them.
func (f *Fleet) bundle(r *Release) (path string) {
	data, script := make([]byte, r.Size), []byte("#!/bin/sh\n")
	_, _ = rand.Read(data)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	files := map[string][]byte{stepInstall: script, stepRollback: script, "version": []byte(r.String()), "data": data}
	if r.NoUndo {
		delete(files, stepRollback)
	}
	for name, content := range files {
		require.NoError(f.T, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content))}))
		_, err := w.Write(content)
		require.NoError(f.T, err)
	}
	require.NoError(f.T, w.Close())
	path = filepath.Join(f.T.TempDir(), r.Artifact+".tar")
	require.NoError(f.T, os.WriteFile(path, b.Bytes(), 0o600))
	return path
}

// publishSet uploads the index of a patch set, so that the node has nothing to fetch, and signs the set.
func (f *Fleet) publishSet(r *Release, how *api.Install) error {
	index := []byte(r.String())
	sum := fmt.Sprintf("%x", sha256.Sum256(index))
	if err := f.Node.Operator.Upload(f.T.Context(), api.PathUploads+sum, bytes.NewReader(index), int64(len(index)), &api.Upload{}); err != nil {
		return err
	}
	content := api.Content{SHA256: sum, Size: int64(len(index)), Origins: []string{commonIndex}}
	set := &api.PatchSet{Frozen: time.Now(), Closed: true, Indexes: []api.FrozenIndex{{Content: content, Lists: r.Lists}}}
	for _, p := range r.Packages {
		set.Packages = append(set.Packages, api.PatchPackage{Name: p.Name, Arch: arch, Version: p.Version})
	}
	_, err := f.Publisher.PatchSet(f.T.Context(), set, r.Version, how)
	return err
}
