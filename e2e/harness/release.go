package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// Dist returns a copy of what make package has built, in a directory named dist.
func Dist(t *testing.T) string {
	t.Helper()
	tier.CI(t, "needs the packages that make package builds")
	built := filepath.Join(Repository, "dist")
	if _, err := os.Stat(filepath.Join(built, "SHA256SUMS")); err != nil {
		tier.Missing(t, "there are no packages; run: make package")
	}
	dir := filepath.Join(t.TempDir(), "dist")
	require.NoError(t, os.CopyFS(dir, os.DirFS(built)))
	return dir
}

// signRelease signs the directory $2 for the address $1 with a new key, with the script $0.
const signRelease = `trap 'gpgconf --kill gpg-agent' EXIT
gpg --batch --passphrase '' --quick-generate-key releases@example.invalid rsa2048 sign never
"$0" releases@example.invalid "$1" "$2"`

// SignedRelease returns Dist with the repositories and signatures that make release adds for a web server at url.
func SignedRelease(t *testing.T, url string) string {
	t.Helper()
	tier.Programs(t, "gpg", "apt-ftparchive", "createrepo_c", "rpmsign")
	dir := Dist(t)
	home, err := os.MkdirTemp("", "rf-") //nolint:usetesting // gpg's sockets need a short path
	require.NoError(t, err)
	defer os.RemoveAll(home)
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", signRelease, filepath.Join(Repository, "packaging", "sign.sh"), url, dir)
	cmd.Env = append(os.Environ(), "GNUPGHOME="+home)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

// Website returns the directory that make test-website has filled with two web sites. "previous" has the last release,
// and "next" also has this one.
func Website(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("REDFLAG_WEBSITE")
	if dir == "" {
		t.Skip("make test-website runs this test")
	}
	return dir
}
