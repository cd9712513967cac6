package keys

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust/pki"
)

func TestSavedLineIsPrivateAndTakesFlags(t *testing.T) {
	ca, err := pki.NewAuthority("c1", time.Now())
	require.NoError(t, err)
	token := pki.RegistrationToken{ID: "t-1", Secret: "S", CA: ca.PublicKey(), RootHash: strings.Repeat("0", 64)}.Encode()
	at := api.EnrolContact{Region: "eu", Nodes: []string{"node.invalid:7420"}, Certificate: string(ca.CertificatePEM())}
	dir := t.TempDir()
	how := enrolment{noAutoUpdates: true, file: filepath.Join(dir, "enrol.sh")}
	require.NoError(t, how.save(&cobra.Command{Version: "1"}, token, api.CreateTokenResponse{Contact: at}))
	info, err := os.Stat(how.file)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())

	require.NoError(t, os.WriteFile(filepath.Join(dir, "redflag"), []byte("#!/bin/sh\necho no-auto-updates $* $REDFLAG_TOKEN"), 0o700))
	for _, program := range []string{"sh", "grep", "cat"} {
		path, err := exec.LookPath(program)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(path, filepath.Join(dir, program)))
	}
	for _, line := range []string{"cat enrol.sh | sh -s -- --id a", "sh enrol.sh --id a"} {
		shell := exec.CommandContext(t.Context(), "sh", "-c", line)
		shell.Dir = dir
		shell.Env = []string{"PATH=" + dir}
		out, err := shell.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Contains(t, string(out), "--region eu --no-auto-updates --id a "+token)
	}
}
