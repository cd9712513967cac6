package dnf

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// TestUnchangedRepositoryIsConfirmed refreshes with the real dnf.
func TestUnchangedRepositoryIsConfirmed(t *testing.T) {
	tier.Programs(t, "dnf")
	tier.Root(t)
	const (
		primary = `<metadata xmlns="http://linux.duke.edu/metadata/common" packages="0"></metadata>`
		index   = `<repomd xmlns="http://linux.duke.edu/metadata/repo"><revision>1</revision><data type="primary">` +
			`<checksum type="sha256">%x</checksum><location href="repodata/primary.xml"/></data></repomd>`
	)
	files := map[string]string{"primary.xml": primary, "repomd.xml": fmt.Sprintf(index, sha256.Sum256([]byte(primary)))}
	var down atomic.Bool
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		file, ok := files[path.Base(r.URL.Path)]
		if !ok || down.Load() {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, file)
	}))
	t.Cleanup(source.Close)
	m := managerWith(t, map[string]string{
		"usr/bin/dnf":               "#!/bin/sh\nroot=${0%/usr/bin/dnf}\nexec /usr/bin/dnf --noplugins --releasever=9 --setopt=reposdir=$root/etc/yum.repos.d --setopt=logdir=$root --setopt=persistdir=$root \"$@\"\n",
		"etc/yum.repos.d/shop.repo": "[shop]\nskip_if_unavailable=1\nproxy=_none_\nbaseurl=" + source.URL + "\n",
	})
	m.ListsDir = m.Path("lists")
	require.NoError(t, m.Refresh(t.Context(), "", ""))
	lastMonth := time.Now().AddDate(0, -1, 0)
	confirmed := func() bool {
		require.NoError(t, os.Chtimes(newestPrimary(m.ListsDir, "shop"), lastMonth, lastMonth))
		err := m.Refresh(t.Context(), "", "")
		require.Equal(t, down.Load(), err != nil, "%v", err)
		all, err := m.Lists(t.Context())
		require.NoError(t, err)
		return all[0].Checked.After(lastMonth.Add(time.Hour))
	}
	require.True(t, confirmed())
	down.Store(true)
	require.False(t, confirmed())
}
