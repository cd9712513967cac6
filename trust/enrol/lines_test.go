package enrol

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/tier"
	"redflag/trust/pki"
)

func TestLinesHaveOnlyCheckedText(t *testing.T) {
	ca, err := pki.NewAuthority("c1", time.Now())
	require.NoError(t, err)
	other, err := pki.NewAuthority("c1", time.Now())
	require.NoError(t, err)
	token := pki.RegistrationToken{ID: "t-1", Secret: "S", CA: ca.PublicKey(), RootHash: strings.Repeat("0", 64)}.Encode()
	good := api.EnrolContact{Region: "eu", Nodes: []string{"eu1.example.org:7420", "[::1]:7420"}, Certificate: string(ca.CertificatePEM())}
	lines, err := Lines(token, good)
	require.NoError(t, err)
	require.Contains(t, lines.Package, " redflag agent enrol --node 'eu1.example.org:7420,[::1]:7420' --region eu")

	for name, change := range map[string]func(*api.EnrolContact){
		"a command in an address": func(c *api.EnrolContact) { c.Nodes = []string{"$(id):7420"} },
		"a command in the region": func(c *api.EnrolContact) { c.Region = "eu;id" },
		"no address":              func(c *api.EnrolContact) { c.Nodes = nil },
		"another CA":              func(c *api.EnrolContact) { c.Certificate = string(other.CertificatePEM()) },
		"a second CA":             func(c *api.EnrolContact) { c.Certificate += string(other.CertificatePEM()) },
	} {
		bad := good
		change(&bad)
		_, err := Lines(token, bad)
		require.Error(t, err, name)
	}
	_, err = Lines(strings.Replace(token, ".S.", ".S;id.", 1), good)
	require.Error(t, err)
}

// paste runs a line as a user other than root, as far as the line can tell. It returns what its script has
// received, and the arguments that ps would show.
func paste(t *testing.T, before string) (got, visible string) {
	t.Helper()
	const script = `echo "$REDFLAG_TOKEN $* ${SITE:-none} $(id -u)"; cat /proc/$$/cmdline /proc/$PPID/cmdline || true`
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/id", []byte("#!/bin/sh\ntest -n \"$SUDO_USER\" && echo 0 || echo 1000\n"), 0o700))
	shell := exec.CommandContext(t.Context(), "sh")
	shell.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	shell.Stdin = strings.NewReader(before + fmt.Sprintf(withToken, "SECRET", script, "--id a") + " --system || echo failed\n")
	out, err := shell.Output()
	require.NoError(t, err)
	got, visible, _ = strings.Cut(string(out), "\n")
	return got, visible
}

func TestLineActsAsOneCommand(t *testing.T) {
	for before, want := range map[string]string{
		"":                   "SECRET --id a --system none 1000",
		`SITE="it's \$x" `:   "SECRET --id a --system it's $x 1000",
		"REDFLAG_TOKEN=old ": "SECRET --id a --system none 1000",
		"true || ":           "",
		"false ":             "failed", // as sudo after a wrong password
	} {
		got, _ := paste(t, before)
		require.Equal(t, want, got, before)
	}
}

func TestSudoDoesNotShowTheToken(t *testing.T) {
	tier.Root(t)
	tier.Programs(t, "sudo")
	got, visible := paste(t, "sudo SITE=berlin ")
	require.Equal(t, "SECRET --id a --system berlin 0", got)
	require.Contains(t, visible, "sudo\x00sh\x00-es")
	require.NotContains(t, visible, "SECRET")
}
