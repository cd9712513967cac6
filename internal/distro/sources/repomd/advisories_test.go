package repomd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const updateinfo = `<updates><update type="security"><id>SA-1</id><severity>Important</severity>
<references><reference type="bugzilla" id="7" title="CVE-2026-0002 overflow"/><reference type="cve" id="CVE-2026-0001"/></references>
<pkglist><collection><package name="openssl" epoch="1" version="3.0.7" release="27.el9" arch="x86_64"/></collection></pkglist>
</update></updates>`

func TestAdvisories(t *testing.T) {
	var all []*Advisory
	require.NoError(t, Advisories(strings.NewReader(updateinfo), func(a *Advisory) { all = append(all, a) }))
	require.Len(t, all, 1)
	require.Equal(t, []string{"CVE-2026-0001"}, all[0].References)
	require.Contains(t, all[0].Text, "CVE-2026-0002")
	require.Equal(t, "openssl-1:3.0.7-27.el9.x86_64", all[0].Packages[0].Spec())
}

func FuzzAdvisories(f *testing.F) {
	f.Add(updateinfo)
	f.Fuzz(func(t *testing.T, text string) {
		_ = Advisories(strings.NewReader(text), func(a *Advisory) {
			for _, p := range a.Packages {
				require.True(t, api.ValidPackageVersion(p.Version))
			}
		})
	})
}
