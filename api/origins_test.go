package api

import (
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

func TestOriginsAllowOnlyNamedHosts(t *testing.T) {
	o, err := ParseOrigins("deb.example.org, Packages.example.org:8080\n10.20.0.0/16 192.168.7.9:3142 [fd00::7]")
	if err != nil {
		t.Fatal(err)
	}
	for raw, want := range map[string]bool{
		"http://deb.example.org/a":            true,
		"https://DEB.example.org:443/a":       true,
		"https://deb.example.org:80/a":        false,
		"ftp://deb.example.org/a":             false,
		"http://deb.example.org.evil.test/a":  false,
		"http://packages.example.org/a":       false,
		"https://packages.example.org:8080/a": true,
		"http://192.168.7.9:3142/a":           true,
		"http://[fd00::7]/a":                  true,
		"http://10.20.1.1/a":                  false, // a network names no host
	} {
		u, err := url.Parse(raw)
		if err != nil {
			t.Fatal(err)
		}
		if o.Allows(u) != want {
			t.Errorf("%s allowed: %t", raw, !want)
		}
	}
	for ip, want := range map[string]bool{
		"93.184.215.14": true, "2606:2800:21f:cb07::1": true,
		"10.20.3.4": true, "10.21.3.4": false, "192.168.7.9": true, "192.168.7.8": false, "::ffff:192.168.7.8": false,
		"127.0.0.1": false, "::1": false, "169.254.169.254": false, "fe80::1": false, "fd00::7": true, "fd00::8": false,
		"100.64.1.1": false, "0.0.0.0": false, "64:ff9b::a00:1": false, "224.0.0.1": false,
		"64:ff9b:1::a00:1": false, "fec0::1": false, "::10.0.0.1": false, "2001::a00:1": false,
	} {
		if o.AllowsAddress(netip.MustParseAddr(ip)) != want {
			t.Errorf("%s allowed: %t", ip, !want)
		}
	}
}

// An IP address that a machine has named must not be allowed along with the ordinary hosts.
func TestAddressesThatOpenANetwork(t *testing.T) {
	o, err := ParseOrigins("deb.example.org, 10.20.0.0/16")
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]bool{
		"deb.example.org": false, "mirror.corp:8080": false, "10.20.0.9:8080": false,
		"10.21.0.9": true, "169.254.169.254": true, "127.0.0.1:7421": true, "[::1]:80": true, "[fd00::1]": true,
		"deb.example.org,127.0.0.1": true, "http://127.0.0.1": true, "10.20.0.0/1": true,
	} {
		if o.OpensAddress(host) != want {
			t.Errorf("%s: %t", host, !want)
		}
	}
}

func FuzzParseOrigins(f *testing.F) {
	for _, s := range []string{"", "deb.example.org", "a:80,b", "10.0.0.0/8", "[::1]:80", "http://x/", "*", "a:", "u@h"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		o, err := ParseOrigins(s)
		if err != nil {
			return
		}
		for host := range o.hosts {
			if u, err := url.Parse("http://" + host + "/"); err != nil || (!o.Allows(u) && u.Port() != "80" && u.Port() != "443") {
				t.Fatalf("%q is accepted and allows nothing: %v", host, err)
			}
		}
	})
}

func FuzzContent(f *testing.F) {
	f.Add(strings.Repeat("a", 64), int64(1), "http://deb.example.org/pool/a.deb")
	f.Add("", int64(-1), "https://user:secret@x/")
	f.Fuzz(func(t *testing.T, sum string, size int64, origin string) {
		c := Content{SHA256: sum, Size: size, Origins: []string{origin}}
		if c.Validate() != nil {
			return
		}
		u, err := url.Parse(origin)
		if err != nil || u.User != nil || strings.ContainsAny(sum, "/.") || size <= 0 {
			t.Fatalf("%+v is accepted", c)
		}
		_ = Origins{}.Allows(u)
	})
}
