package debian

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func TestSourcesThatTheNewAptRefuses(t *testing.T) {
	tier.Programs(t, "gpg", "gpgconf")
	t.Setenv("GNUPGHOME", t.TempDir())
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--kill", "gpg-agent").Run() })
	gpg := func(args ...string) string {
		command := exec.Command("gpg", append([]string{"--batch", "--passphrase", ""}, args...)...)
		command.Stdin = strings.NewReader("Suite: trixie\n")
		out, err := command.Output()
		require.NoError(t, err, args)
		return string(out)
	}
	gpg("--quick-gen-key", "<good@example.invalid>", "ed25519", "sign", "never")
	gpg("--cert-digest-algo", "SHA1", "--quick-gen-key", "<weak@example.invalid>", "rsa2048", "sign", "never")
	good, weak := gpg("--export", "good@"), gpg("--armor", "--export", "weak@")
	byGood, byWeak := gpg("--local-user", "good@", "--clearsign"), gpg("--local-user", "weak@", "--digest-algo", "SHA256", "--clearsign")

	const (
		index, legacy = "lists/vendor.test_apt_dists_trixie_InRelease", "etc/apt/trusted.gpg"
		line          = "deb https://user:secret@vendor.test/apt bookworm main\n"
		stanza        = "Types: deb\nURIs: https://vendor.test/apt/\nSuites: bookworm\nComponents: main\n"
		inLegacy      = "its key is only in"
		withSHA1      = "self-signed with SHA-1"
	)
	withOption := func(option string) string { return strings.Replace(line, "deb ", "deb [arch=amd64 "+option+"] ", 1) }
	inline := "Signed-By:\n " + strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(weak), "\n\n", "\n.\n"), "\n", "\n ") + "\n"
	for name, c := range map[string]struct {
		files tree
		want  string
	}{
		"apt-key":           {tree{mainList: line, index: byGood, legacy: good}, inLegacy},
		"in a stanza":       {tree{vendorList: stanza, index: byGood, legacy: good}, inLegacy},
		"a copy is unused":  {tree{mainList: line, index: byGood, legacy: good, "key.gpg": good}, inLegacy},
		"a copy is named":   {tree{mainList: withOption("signed-by=ROOT/key.gpg"), index: byGood, legacy: good, "key.gpg": good}, ""},
		"a copy is common":  {tree{mainList: line, index: byGood, legacy: good, legacy + ".d/vendor.gpg": good}, ""},
		"needs no key":      {tree{mainList: withOption("trusted=yes"), index: byGood, legacy: good}, ""},
		"weak":              {tree{mainList: line, index: byWeak, legacy + ".d/vendor.asc": weak}, withSHA1},
		"weak and named":    {tree{mainList: withOption("signed-by=ROOT/key.asc"), index: byWeak, "key.asc": weak}, withSHA1},
		"weak and inline":   {tree{vendorList: stanza + inline, index: byWeak}, withSHA1},
		"weak and not used": {tree{mainList: line, index: byGood, legacy + ".d/old.asc": weak, legacy + ".d/new.gpg": good}, ""},
		"flat and detached": {
			tree{mainList: "deb http://vendor.test/apt ./\n", "lists/vendor.test_apt_._Release.gpg": gpg("--local-user", "good@", "--armor", "--detach-sign"), legacy: good},
			inLegacy,
		},
	} {
		u := bookworm(t, nil)
		c.files[mainList] = strings.ReplaceAll(c.files[mainList], "ROOT", u.System.Root)
		c.files.write(t, u)
		next, err := u.Sources(t.Context())
		require.NoError(t, err)
		reasons := next.Refused(u.System.Path("lists"))
		if c.want == "" {
			require.Empty(t, reasons, name)
			continue
		}
		require.Len(t, reasons, 1, name)
		require.Regexp(t, "vendor.test/apt.*"+c.want, reasons[0], name)
		require.NotContains(t, reasons[0], "secret")
	}
}
