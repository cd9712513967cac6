package daemon

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func TestServiceGetsItsDirectoryWithItsData(t *testing.T) {
	tier.Root(t)
	const (
		private = "mkdir -p private/node/keys; touch private/node/keys/key; "
		link    = "ln -s private/node node; "
		empty   = "node/ daemon"
		filled  = empty + "\nnode/keys daemon\nnode/keys/key daemon"
	)
	for name, c := range map[string]struct{ before, after string }{
		"a first start":            {"", empty},
		"root has filled it":       {"mkdir -p node/keys; touch node/keys/key", filled},
		"an interrupted start":     {"mkdir -p node/keys; touch node/keys/key; chown daemon: node/keys", filled},
		"it had a dynamic user":    {private + link + "chown -R 61234:61234 private/node", filled},
		"only the link is deleted": {private, filled},
		"only the data is deleted": {link, empty},
		"a link to another file":   {"mkdir node; ln -s ../other node/link", empty + "\nnode/link daemon"},
		"its disk is missing":      {"ln -s disk/node node", ""},
	} {
		t.Run(name, func(t *testing.T) {
			lib := t.TempDir()
			sh := func(script string) string {
				cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
				cmd.Dir = lib
				out, err := cmd.CombinedOutput()
				require.NoError(t, err, string(out))
				return strings.TrimSpace(string(out))
			}
			sh("touch other; " + c.before)
			own := newOwnDirectory()
			err := own.RunE(own, []string{"daemon", filepath.Join(lib, "node")})
			if c.after == "" {
				require.Error(t, err, "an empty directory must not take the place of the data")
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.after, sh(`find node/ -printf '%p %u\n'`))
			require.Equal(t, "700 daemon", sh("stat -c '%a %G' node/"))
			require.Equal(t, "root", sh("stat -c %U other"))
		})
	}
}
