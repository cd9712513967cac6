package simulation

import (
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

func (r *timer) reported() (all []api.PolicyStatus) {
	r.Node.Do(http.MethodGet, "/v1/policies", nil, &all)
	return all
}

// fails requires a run to fail with a text.
func (r *timer) fails(text string) {
	r.T.Helper()
	output, ok := r.fire()
	require.False(r.T, ok, output)
	require.Contains(r.T, output, text)
}

// listingsFit checks the width of the tables in a pipe.
func (r *timer) listingsFit() {
	r.T.Helper()
	for _, listing := range []string{
		"status", "agents", "nodes", "regions", "sites", "rollout list", "commands", "upcoming", "desired",
		"artifacts", "patches", "patches sets", "compliance", "keys status", "operator list", "token list",
	} {
		for line := range strings.SplitSeq(r.person(strings.Fields(listing)...), "\n") {
			if strings.Contains(strings.TrimSpace(line), "  ") { // a row, and not a sentence
				assert.LessOrEqual(r.T, utf8.RuneCountInString(line), 120, "redflag %s:\n%s", listing, line)
			}
		}
	}
}

// TestClusterKnowsAPolicy follows a policy through a mistyped label, a mistyped key, and a source that is left out.
func TestClusterKnowsAPolicy(t *testing.T) {
	tier.CI(t, "simulates a fleet for hours")
	withTimer(t, func(r *timer) {
		t := r.T
		scan := func() { r.person("rollout", "create", "--kind", "scan", "--to", "all", "--watch") }
		health := func() string {
			time.Sleep(10 * time.Minute)
			_, output, _ := r.Type("health")
			return output
		}
		const when = "name: monthly\nwhen: second tuesday\nscan: false\n"
		r.source.UseVendor(true)
		r.offer("openssl=2")
		scan()

		r.policy("shops", when+"wave: label:ring=canery")
		r.says("a run of monthly would fail: no agent of the rollout has label:ring=canery", "--dry-run")
		require.Empty(t, r.reported())
		r.fails("label:ring=canery")
		require.Contains(t, health(), "policy monthly has failed: no agent of the rollout has label:ring=canery")

		r.policy("shops", when+"wav: label:ring=canary")
		r.fails("this key is not known")
		require.Regexp(t, `monthly: .*wav: this key is not known`, r.person("upcoming"))

		r.policy("shops", when+"wave: label:ring=canary")
		r.says("approved 2034-12-12-monthly")
		r.listingsFit()
		r.says("nothing is due")
		before := r.reported()
		const ofPolicy = "policy monthly"
		require.Contains(t, health(), ofPolicy+" is incomplete: the source http://"+simtest.VendorIP)
		require.NotContains(t, r.unresolved(), string(api.EventPolicyFailed)+" monthly")
		r.says("nothing is due")
		require.Equal(t, before, r.reported(), "a run without news sends no report")
		require.Regexp(t, `monthly +all .* started 2034-12-12-monthly +\w+ 2035-01-0`, r.person("upcoming"))

		r.source.UseVendor(false)
		scan()
		r.says("nothing is due")
		require.NotContains(t, health(), ofPolicy)
		time.Sleep(2 * time.Hour) // until then, the conditions depend on which shop has polled first
		r.listingsFit()
	})
}
