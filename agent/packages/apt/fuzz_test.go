package apt

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Whatever a package manager prints, the parsed result can be sent, shown and approved.
func FuzzParseApt(f *testing.F) {
	f.Add("Inst libssl3:i386 [3.0.15-1~deb12u1] (3.0.17-1~deb12u2 Debian-Security:12/oldstable-security [i386]) []\nInst ../evil [1] (2 Debian:12 [amd64])\n")
	f.Add("E: Failed to fetch http://deb.example.org/a_1%2b_all.deb  401  Unauthorized\n")
	f.Add("Setting up a (2) ...\nno\ndpkg: error processing package a (--configure):\n it failed\ndpkg: error processing archive /b_2_all.deb (--unpack):\n")
	f.Fuzz(func(t *testing.T, output string) {
		for _, reason := range refusedFiles(output) {
			require.NotContains(t, reason.words, "\n")
			require.Error(t, updateError(output))
		}
		for _, fault := range faultsIn(output) {
			require.NotEmpty(t, fault.Name)
			require.NotContains(t, fault.Reason, "\n")
			require.Less(t, len(fault.Reason), 1000)
		}
		known := map[string]policy{}
		parsePolicy(output, known)
		for _, p := range known {
			require.LessOrEqual(t, len(p.upgrades()), len(p.versions))
		}
		updates, _ := parseApt(strings.NewReader(output))
		for _, u := range updates {
			require.True(t, api.ValidPackage(u.Name))
			require.True(t, api.ValidPackageVersion(u.Candidate))
		}
	})
}

// FuzzParseSources reads what apt might print about files and indexes: no address has a
// password, and none is that of a local file.
func FuzzParseSources(f *testing.F) {
	f.Add("'http://a:b@deb.example.org/bash_1%3a5_amd64.deb' bash_1%3a5_amd64.deb 12 SHA256:00\nhttp://a:b@deb.example.org/ main/Packages\n")
	f.Fuzz(func(t *testing.T, output string) {
		files, _ := parseFiles(strings.NewReader(output))
		indexes, _ := parseIndexes(strings.NewReader(output))
		for _, file := range files {
			indexes = append(indexes, api.PackageIndex{URL: file.URL})
		}
		for _, i := range indexes {
			if i.URL == "" {
				continue
			}
			u, err := url.Parse(i.URL)
			require.NoError(t, err)
			require.Nil(t, u.User)
			require.NotEmpty(t, u.Host)
		}
	})
}
