//go:build linux

package install

import (
	"archive/tar"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

func TestRollbackKeepsEditedFiles(t *testing.T) {
	t.Parallel()
	r := harness.NewPrivateRoot(t)
	const shop = artifacts + "/edited-shop"
	for _, version := range []string{"1", "2"} {
		file := func(name string) entry {
			return entry{tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644}, version}
		}
		r.Publish(bundle(t, file("etc/shop.conf"), file("lib/program")), "edited-shop", version, "--type", "archive")
		r.Succeeds("edited-shop", version)
		r.Must("cd " + shop + "/current && echo edit of " + version + " >etc/shop.conf && echo sales of " + version + " >sales.db")
	}
	back := r.RollBack("edited-shop")
	r.WantState("succeeded", back)
	require.Equal(t, "1", r.Must("cat "+shop+"/current/etc/shop.conf"))
	require.Contains(t, back.Log.Stdout, "are kept in "+shop+"/edited/1-1\n")
	require.Contains(t, back.Log.Stdout, "are kept in "+shop+"/edited/2-2\n")
	require.Equal(t, "1-1/etc/shop.conf:edit of 1\n1-1/sales.db:sales of 1\n2-2/etc/shop.conf:edit of 2\n2-2/sales.db:sales of 2",
		r.Must("cd "+shop+"/edited && grep -r . * | sort"))
}
