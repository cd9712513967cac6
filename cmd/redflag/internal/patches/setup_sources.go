package patches

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/backoff"
)

const (
	// firstScanTime is how long after an enrolment setup waits for that machine's scan.
	firstScanTime = 2 * time.Minute
	lookupTime    = 5 * time.Second
)

// sourcesStep lets the nodes fetch from the machines' package sources.
type sourcesStep struct {
	given   []string
	allowed api.Origins
	add     []string
}

func (o *sourcesStep) flags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.given, "sources", nil, "hosts to add to the repositories that nodes may fetch from (default: the hosts that the machines use; with --yes, only the public hosts among them)")
}

func (o *sourcesStep) ask(ctx context.Context, s *setup) error {
	if err := s.awaitScans(ctx); err != nil {
		return err
	}
	current := s.settings.Get(api.SettingMirrorOrigins)
	var err error
	o.allowed, err = api.ParseOrigins(current)
	if err != nil {
		return err
	}
	var seen []string
	if len(o.given) == 0 {
		seen, err = o.suggest(ctx, s)
		if err != nil {
			return err
		}
	}
	return s.ask(ctx, question{
		intro: "Name the hosts of your repositories, such as deb.debian.org, security.debian.org.",
		text:  "Fetch packages from?", flag: "sources", given: strings.Join(o.given, ","), fallback: answerOf(seen),
		take: func(answer string) error {
			return o.take(ctx, hostsOf(answer), itemsOf(current), answer != answerOf(seen))
		},
	})
}

// hostsOf splits a list of hosts, some of which may be written as URLs.
func hostsOf(answer string) []string {
	hosts := itemsOf(strings.ToLower(answer))
	for i, host := range hosts {
		if u, err := url.Parse(host); err == nil && u.Host != "" {
			hosts[i] = u.Host
		}
	}
	return hosts
}

// take keeps the hosts that are new. Those that the operator has typed get their private addresses too.
func (o *sourcesStep) take(ctx context.Context, hosts, current []string, typed bool) error {
	if len(hosts)+len(current) == 0 {
		return api.Errorf(api.CodeInvalid, "the nodes need a repository to download packages from, but none is allowed yet").WithHint("name at least one host, such as deb.debian.org, in your answer or with --sources; redflag mirror origins lists the hosts that your machines use")
	}
	if _, err := api.ParseOrigins(strings.Join(hosts, ",")); err != nil {
		return err
	}
	o.add = slices.Clone(hosts)
	if typed {
		for _, host := range hosts {
			o.add = append(o.add, o.privateAddresses(ctx, host)...)
		}
	}
	o.add = slices.DeleteFunc(o.add, func(entry string) bool { return slices.Contains(current, entry) })
	return nil
}

// suggest returns the hosts that machines have reported. A stolen machine could name one in the nodes' own network,
// so such a host is a default only if a person reads the question.
func (o *sourcesStep) suggest(ctx context.Context, s *setup) (hosts []string, err error) {
	var uses []api.OriginUse
	if err := s.get(ctx, "/v1/mirror/origins", &uses); err != nil {
		return nil, err
	}
	for _, u := range uses {
		private := o.privateAddresses(ctx, u.Host)
		doubtful := o.allowed.OpensAddress(u.Host)
		if len(private) > 0 {
			doubtful = s.yes
		}
		if doubtful {
			cli.Warn(s.cmd, "left out: "+cli.Plain(u.Host)+" may be in your own network. Such a repository is not allowed automatically, because a compromised machine could have reported it", "if this host is one of your repositories, add it to --sources")
			continue
		}
		if len(private) > 0 {
			s.sayf("the repository %s is in a private network. Nodes connect to a private IP address only if that address is allowed too, so the setup adds it to the suggested hosts: %s", u.Host, answerOf(private))
		}
		hosts = slices.Concat(hosts, []string{u.Host}, private)
	}
	return slices.Compact(hosts), nil
}

// privateAddresses returns the addresses of a host that nodes may not use yet, without loopback and link-local ones.
func (o *sourcesStep) privateAddresses(ctx context.Context, host string) (private []string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	name := (&url.URL{Host: host}).Hostname()
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // the preview shows whether the nodes reach it
	slices.SortFunc(addresses, netip.Addr.Compare)
	for _, ip := range addresses {
		if ip.IsGlobalUnicast() && !o.allowed.AllowsAddress(ip) {
			private = append(private, originOfAddress(ip.Unmap()))
		}
	}
	return private
}

// originOfAddress writes an IPv6 address as a network, because its colons would be read as a port.
func originOfAddress(ip netip.Addr) string {
	if ip.Is6() {
		return netip.PrefixFrom(ip, ip.BitLen()).String()
	}
	return ip.String()
}

func (o *sourcesStep) apply(_ context.Context, s *setup) error {
	if len(o.add) == 0 {
		return nil
	}
	return changeOrigins(s.cmd, s.client, "", o.add, nil)
}

// awaitScans waits for the scans of machines that have just enrolled, and warns of those that have none.
func (s *setup) awaitScans(ctx context.Context) error {
	newest := slices.MaxFunc(s.agents, func(a, b api.Agent) int { return a.EnrolledAt.Compare(b.EnrolledAt) })
	deadline := time.Now().Add(firstScanTime - max(0, time.Since(newest.EnrolledAt)))
	bar := cli.NewBar(s.cmd.ErrOrStderr())
	var counts api.PatchList
	for {
		if err := s.get(ctx, "/v1/patches?limit=1", &counts); err != nil {
			bar.Done()
			return err
		}
		if counts.Scanned+counts.Unknown >= counts.Agents || time.Now().After(deadline) {
			break
		}
		bar.Count("first scans", int64(counts.Scanned), int64(counts.Agents))
		backoff.Sleep(ctx, time.Second)
	}
	bar.Done()
	if n := counts.Agents - counts.Scanned; n > 0 {
		cli.Warn(s.cmd, fmt.Sprintf("the setup may not know all your repositories yet, because there is no successful scan of %s", machines(n)),
			"you can go on: these machines scan again once the setup has allowed the repositories. After the setup, check redflag status")
	}
	return nil
}
