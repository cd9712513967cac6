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

func TestSudoDoesNotShowTheToken(t *testing.T) {
	tier.Root(t)
	tier.Programs(t, "sudo")
	const user = "test() { false; }; " // the shell itself is not root, as far as the line can tell
	line := fmt.Sprintf(withToken, "SECRET", `echo "$REDFLAG_TOKEN $*${SUDO_COMMAND:+ by sudo}"; echo "$SUDO_COMMAND"; cat /proc/$$/cmdline /proc/$PPID/cmdline`, "--id a")
	for before, want := range map[string]string{"": "", user: "", "sudo ": "", user + "sudo ": " by sudo"} {
		shell := exec.CommandContext(t.Context(), "sh", "-eu")
		shell.Env, shell.Stdin = []string{"PATH=" + os.Getenv("PATH")}, strings.NewReader(before+line+" --system\n")
		out, err := shell.Output()
		require.NoError(t, err)
		got, visible, _ := strings.Cut(string(out), "\n")
		require.Equal(t, "SECRET --id a --system"+want, got)
		require.NotContains(t, visible, "SECRET")
	}
}
