package link

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/lan"
)

// roaming is a machine that changes its network.
type roaming struct {
	Config
	at chan network // always has the present one
}

// network is a router, or 0 if that is not known, and what the system says about its link.
type network struct {
	router  byte
	metered *bool
	guessed bool
	spare   bool
}

var (
	sim  = network{router: 1, metered: new(true)}
	wifi = network{router: 2, metered: new(false)}
)

func roam(t *testing.T, first network) *roaming {
	t.Helper()
	r := &roaming{config(t), make(chan network, 1)}
	r.at <- first
	now := func() network { n := <-r.at; r.at <- n; return n }
	r.Metered = func() (*bool, bool) { return now().metered, now().guessed }
	r.Router = func() lan.Router {
		if now().router == 0 {
			return lan.Router{}
		}
		return lan.Router{Hardware: net.HardwareAddr{0, 1, 2, 3, 4, now().router}, HasSpare: now().spare}
	}
	return r
}

func (r *roaming) move(to network) { <-r.at; r.at <- to }

func TestWhichNetworksAreFree(t *testing.T) {
	guess := func(router byte, spare bool) network { return network{router, new(false), true, spare} }
	for name, c := range map[string]struct {
		way  []network
		free int
		last bool
	}{
		"from the SIM to the Wi-Fi":          {[]network{sim, wifi}, 1, true},
		"enrolled on the Wi-Fi":              {[]network{wifi, sim}, 1, false},
		"and back there":                     {[]network{wifi, sim, wifi}, 1, true},
		"a guess beside the SIM":             {[]network{sim, guess(2, true)}, 1, true},
		"whose signal is lost":               {[]network{sim, guess(2, true), guess(2, false)}, 1, true},
		"the system is late":                 {[]network{sim, {router: 2, metered: new(true)}, wifi}, 1, true},
		"a link of which nothing is known":   {[]network{sim, wifi, {router: 3}}, 1, false},
		"a SIM of which nothing is known":    {[]network{{router: 1}, wifi}, 0, false},
		"a SIM whose router is not known":    {[]network{sim, wifi, {metered: new(true)}}, 1, false},
		"a shop's new router":                {[]network{guess(1, false), guess(2, false), wifi}, 0, false},
		"which no longer says it is metered": {[]network{sim, guess(2, false)}, 0, false},
		"a till that was on a phone once":    {[]network{guess(2, false), sim, guess(2, false)}, 0, false},
		"the same link is called free":       {[]network{sim, {router: 1, metered: new(false)}}, 0, false},
	} {
		r := roam(t, network{})
		var report *api.Link
		for _, n := range c.way {
			r.move(n)
			l := Open(r.Config)
			report = l.Report()
			l.Answered(report, nil)
		}
		require.Len(t, report.FreeRouters, c.free, name)
		require.Equal(t, c.last, Open(r.Config).isFree(), name)
	}
}

func TestAllowanceReturnsWithTheSIM(t *testing.T) {
	van := api.Allowance{Site: "van", Limit: 5 * mb, Left: 4 * mb, Share: 4 * mb}
	aside := van
	aside.Standby = true
	for name, onWiFi := range map[string]*api.Allowance{
		"alone": &aside, "in a depot without an allowance": nil, "away from its label": {Site: "van@depot", Limit: 90 * mb, Left: 90 * mb, Share: 90 * mb, Standby: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := roam(t, sim)
				l := Open(r.Config)
				l.Answered(l.Report(), &van)
				r.move(wifi)
				l.Answered(l.Report(), onWiFi)
				l = Open(r.Config)
				go l.Run(t.Context())
				l.Unanswered()
				stopped := make(chan error, 1)
				_, err := l.Begin(t.Context(), sized(8*mb, Normal), func(held *OverDataCapError) { stopped <- held })
				require.NoError(t, err, "the Wi-Fi is free without a node too")

				late := l.Report()
				r.move(sim)
				time.Sleep(2 * time.Second)
				require.Len(t, stopped, 1)
				_, err = l.Begin(t.Context(), sized(8*mb, Normal), nil)
				require.ErrorContains(t, err, "site van ")
				l.Answered(late, onWiFi)
				require.Equal(t, van.Limit, l.Current().Limit, "that answer was about the Wi-Fi")
			})
		})
	}
}

// A till was on a phone during an outage, which was still plugged in when the shop's LTE router came back.
func TestGuessDoesNotLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := roam(t, sim)
		l := Open(r.Config)
		for _, n := range []network{sim, {2, new(false), true, true}, {2, new(false), true, false}} {
			r.move(n)
			l.Answered(l.Report(), nil)
		}
		require.NotEmpty(t, l.Report().FreeRouters)
		time.Sleep(doubtTime + time.Minute)
		require.Empty(t, Open(r.Config).Report().FreeRouters)
	})
}
