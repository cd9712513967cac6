package attack

import (
	"archive/tar"
	"bytes"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/testing/tier"
	"redflag/p2p/infodict"
	"redflag/trust"
	"redflag/trust/trusttest"
)

// refused sends a command, and returns the message with which the agent fails it.
func (w *world) refused(id string, c api.Command) (message string) {
	w.t.Helper()
	c.ID, c.RolloutID = id+":a1", id
	w.command(c)
	w.until(id+" ends", func() bool { return w.reported(id).Terminal() })
	require.Equal(w.t, api.StateFailed, w.reported(id), id)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.reports {
		if r.CommandID == c.ID && r.Failure != nil {
			message = r.Failure.Message
		}
	}
	return message
}

// TestThiefOfAKeyForPatchSets also has a node, which passes on whatever the thief signs. The thief's package sources and
// their keys need real package managers: see e2e/patching.
func TestThiefOfAKeyForPatchSets(t *testing.T) {
	t.Parallel()
	w := honest(t)
	proof := filepath.Join(t.TempDir(), "ran")
	script := []byte("#!/bin/sh\ntouch " + proof + "\n")
	var bundle bytes.Buffer
	files := tar.NewWriter(&bundle)
	for _, name := range []string{"install", "run"} {
		require.NoError(t, files.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(script))}))
		_, err := files.Write(script)
		require.NoError(t, err)
	}
	require.NoError(t, files.Close())
	torrent, err := infodict.Make(bytes.NewReader(bundle.Bytes()), int64(bundle.Len()))
	require.NoError(t, err)
	w.seed(torrent, bundle.Bytes())

	scripts := &api.Install{Type: api.InstallExec, UnpackedSize: 1 << 20, UnpackedFiles: 10}
	check := []api.HealthCheck{{Kind: api.CheckCommand, Target: "touch " + proof}}
	tries := []struct {
		kind api.Kind
		how  *api.Install
		want string
	}{
		{api.KindRunModule, scripts, "is of type exec"},
		{api.KindInstall, scripts, "is of type exec"},
		{api.KindInstall, &api.Install{Type: api.InstallDeb}, "is of type deb"},
		{api.KindUpdateAgent, &api.Install{Type: api.InstallSelf}, "is of type self"},
		{api.KindInstall, &api.Install{Checks: check}, "is of type file"},
		{api.KindInstall, &api.Install{Type: api.InstallPatches, Confined: true, Checks: check}, "cannot sign a check of the kind command"},
		{api.KindInstall, &api.Install{Type: api.InstallPatches}, "is not confined"},
	}
	var targets []trust.Target
	for i, try := range tries {
		target := trusttest.Target(api.PatchesArtifact, fmt.Sprint(i+1), "patches.json", bundle.Bytes(), torrent.InfoHash, torrent.PieceLength)
		target.Custom.Install = try.how
		targets = append(targets, target)
	}
	w.repo.ServeLimited(targets...)
	defer w.start()()
	for i, try := range tries {
		message := w.refused(fmt.Sprint("thief", i), api.Command{Kind: try.kind, Artifact: api.PatchesArtifact, Version: fmt.Sprint(i + 1)})
		require.Contains(t, message, "it may sign only patch sets")
		require.Contains(t, message, try.want)
	}
	require.NoFileExists(t, proof)
	w.until("the audit log hears of it", func() bool { i, ok := w.incident(""); return ok && i.Class == "verify" })
}

// TestNodeOffersAWithdrawnVersionAgain has an agent that has kept 1.0.0, and has never had 3.0.0.
func TestNodeOffersAWithdrawnVersionAgain(t *testing.T) {
	tier.CI(t, "waits for a node that may only be behind")
	t.Parallel()
	w := honest(t)
	w.genuine()
	stop := w.start()
	w.order("c2", "2.0.0")
	w.carried("c2")
	w.publish("3.0.0", []byte("bad 3.0.0"))
	before := w.repo.Clone(t)
	w.repo.Withdraw("app/1.0.0")
	w.repo.Withdraw("app/3.0.0")
	install, back := api.Command{Kind: api.KindInstall, Version: "3.0.0"}, api.Command{Kind: api.KindRollback}
	require.Contains(t, w.refused("sees", back), "app 1.0.0, the version before the current one, was withdrawn")
	stop()
	defer w.start()()

	serve := func(repo *trusttest.Repository) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.fetch = func(name string) ([]byte, bool) { return repo.File(name), true }
	}
	serve(before)
	require.Contains(t, w.refused("replayed", install), "app/3.0.0 was withdrawn")

	before.Put("99.snapshot.json", before.File("4.snapshot.json"))
	trusttest.SignOnline(before, "99.snapshot.json", func(s *metadata.SnapshotType) { s.Version = 99 })
	trusttest.SignOnline(before, "timestamp.json", func(s *metadata.TimestampType) {
		s.Version, s.Meta["snapshot.json"] = 99, &metadata.MetaFiles{Version: 99}
	})
	require.Contains(t, w.refused("signed-anew", install), "app/3.0.0 was withdrawn")

	w.answer(func(rw http.ResponseWriter) { rw.WriteHeader(http.StatusServiceUnavailable) })
	require.Contains(t, w.refused("withheld", back), "was withdrawn")
	require.Equal(t, "genuine 2.0.0", w.running())
}
