package mirror

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/net/ratelimits"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
)

func newTestOutward(t *testing.T, origins string) *outward {
	t.Helper()
	allowed, err := api.ParseOrigins(origins)
	require.NoError(t, err)
	var work sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(func() { stop(); work.Wait() })
	o := newOutward(nil, func() api.Origins { return allowed }, newReach(ctx, &work), ratelimits.RateLimits{}, 1)
	o.proxy = func(*http.Request) (*url.URL, error) { return nil, nil } //nolint:nilnil // no proxy
	return o
}

func get(t *testing.T, o *outward, address string) (status int, err error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	require.NoError(t, err)
	resp, err := o.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// A proxy connects to any host that is requested, even inside the site's network.
func TestNoPrivateHostsThroughAProxy(t *testing.T) {
	t.Parallel()
	var asked []string
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked = append(asked, r.URL.Host) }))
	defer proxy.Close()
	via, err := url.Parse(proxy.URL)
	require.NoError(t, err)
	o := newTestOutward(t, "deb.example.org, mirror.corp, evil.example.org, 10.2.0.0/16")
	o.proxy = http.ProxyURL(via)
	for name, ip := range map[string]string{"deb.example.org": "", "mirror.corp": "", "wiki.corp": "", "printer": "", "evil.example.org": "10.1.0.7", "near.example.org": "10.2.0.7"} {
		var addresses []netip.Addr
		if ip != "" {
			addresses = append(addresses, netip.MustParseAddr(ip))
		}
		o.reach.remember(name, addresses)
	}
	for _, host := range []string{"10.1.0.7", "[::1]:8080", "169.254.1.1", "evil.example.org", "wiki.corp", "printer"} {
		_, err := get(t, o, "http://"+host+"/x")
		require.Equal(t, api.CodeDenied, api.CodeOf(err), host)
	}
	require.Empty(t, asked)
	for _, host := range []string{"10.2.0.7", "deb.example.org", "mirror.corp", "near.example.org"} {
		status, err := get(t, o, "http://"+host+"/x")
		require.NoError(t, err, host)
		require.Equal(t, http.StatusOK, status)
	}
	require.Len(t, asked, 4)
}

func TestUnreachableOriginIsRemembered(t *testing.T) {
	t.Parallel()
	addr := testport.Addr(t)
	o := newTestOutward(t, "127.0.0.1")
	m := &Mirror{reach: o.reach}
	_, err := get(t, o, "http://"+addr+"/a")
	require.ErrorContains(t, err, "refused")
	_, err = get(t, o, "http://"+addr+"/b")
	require.ErrorContains(t, err, "this node cannot reach "+addr)
	require.Len(t, m.Unreachable(), 1)

	ln, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	origin := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.NotFoundHandler()}
	go func() { _ = origin.Serve(ln) }()
	defer origin.Close()
	_, err = get(t, o, "http://"+addr+"/c")
	require.Error(t, err, "the next trial is not due")
	o.reach.mu.Lock()
	o.reach.hosts[addr].nextTrial = time.Time{}
	o.reach.mu.Unlock()
	require.Eventually(t, func() bool {
		status, err := get(t, o, "http://"+addr+"/d")
		return err == nil && status == http.StatusNotFound
	}, testwait.Patience, 10*time.Millisecond)
	require.Empty(t, m.Unreachable())
}

// A public registry cannot redirect a node to a host in the node's own network, even if other origins are there.
func TestPublicRegistriesNameOnlyPublicHosts(t *testing.T) {
	t.Parallel()
	asked := 0
	inner := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked++ }))
	defer inner.Close()
	host := strings.TrimPrefix(inner.URL, "http://")
	o := newTestOutward(t, "registry.example.org, "+host)
	o.reach.remember("registry.example.org", []netip.Addr{netip.MustParseAddr("93.184.215.14")})
	send := func(registry string) error {
		req, err := http.NewRequestWithContext(context.WithValue(t.Context(), registryKey{}, registry), http.MethodGet, inner.URL, nil)
		require.NoError(t, err)
		resp, err := registryTransport{o, o.allowed}.RoundTrip(req)
		if err == nil {
			err = resp.Body.Close()
		}
		return err
	}
	require.Equal(t, api.CodeDenied, api.CodeOf(send("registry.example.org")))
	require.Zero(t, asked)
	require.NoError(t, send(host))
	require.Equal(t, 1, asked)
}
