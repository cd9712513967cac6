package enrol

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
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
	require.Equal(t, "REDFLAG_TOKEN="+token+" redflag agent enrol --node 'eu1.example.org:7420,[::1]:7420' --region eu", lines.Package)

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
