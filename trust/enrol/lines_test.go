package enrol

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/tier"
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
	lines, err = Paste(token, good, "--system")
	require.NoError(t, err)
	require.Equal(t, "redflag agent enrol --node 'eu1.example.org:7420,[::1]:7420' --region eu --system --token - <<'END'\n"+token+"\nEND", lines.Package)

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
		_, err = Paste(token, bad)
		require.Error(t, err, name)
	}
	_, err = Lines(strings.Replace(token, ".S.", ".S;id.", 1), good)
	require.Error(t, err)
}

// A program in front of a command gets all of it, and the token only on its standard input.
func TestPastedCommandsAreOneCommand(t *testing.T) {
	tier.Programs(t, "sh")
	for command, arguments := range map[string]string{
		fmt.Sprintf(installed, "--id a", "SECRET"):        "redflag agent enrol --id a --token - --system",
		fmt.Sprintf(download, "--id a", "SECRET", "true"): "sh -es -- --id a --system",
	} {
		command = strings.Replace(command+"\n", "\n", " --system\n", 1)
		out, err := exec.CommandContext(t.Context(), "sh", "-c", `front() { echo "$*"; cat; }; front `+command).CombinedOutput()
		require.NoError(t, err, "%s", out)
		got, input, _ := strings.Cut(string(out), "\n")
		require.Equal(t, arguments, got)
		require.Contains(t, input, "SECRET\n")
	}
}
