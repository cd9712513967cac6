package policy

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
)

func TestExtraSetsBelongToTheirPolicyAndDate(t *testing.T) {
	p := &Policy{Name: "eu-monthly"}
	rest := p.extraSetOf("2027-01-12-eu-monthly", "rest", "curl")
	for _, set := range []string{rest, p.extraSetOf(rest, "late", "spare")} {
		require.NoError(t, trust.CheckVersion(set))
		date, own := p.dateOf(set)
		require.True(t, own, set)
		require.Equal(t, "2027-01-12", date.Format(time.DateOnly))
		_, own = (&Policy{Name: "monthly"}).dateOf(set)
		require.False(t, own, set)
	}
}

func TestBaseIsVerified(t *testing.T) {
	signed := `{"policy":"monthly","indexes":[{"sha256":"` + strings.Repeat("a", 64) + `","size":1,"origins":["http://deb/InRelease"]}]}`
	read := func(sent string) error {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, sent) }))
		defer node.Close()
		r := &run{Runner: &Runner{Client: &api.Client{HTTP: node.Client(), Servers: []string{node.URL}}}}
		r.signed.Targets = map[string]trust.Target{
			api.TargetPath(api.PatchesArtifact, "base"): {Length: int64(len(signed)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(signed)))},
		}
		_, err := r.readSet(t.Context(), "base")
		return err
	}
	require.NoError(t, read(signed))
	require.ErrorContains(t, read(strings.Replace(signed, "aaa", "bbb", 1)), trust.ErrHash.Error())
}
