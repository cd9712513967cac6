package release

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/compat"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/trust"
)

// history prints the versions of a source that goes from one release to the next.
const history = `
export GIT_CONFIG_GLOBAL=/dev/null GIT_AUTHOR_NAME=test GIT_COMMITTER_NAME=test EMAIL=test@example.invalid TZ=Asia/Tokyo
commit() { git add . && GIT_COMMITTER_DATE=$1 git commit --quiet --allow-empty --message test; }
release() { echo $1 >VERSION; printf '# Changelog\n\n## %s (2027-01-01)\n' $1 >CHANGELOG.md; commit $2; }
copy() { mkdir "$1" && tar -m -x -C "$1"; }
# show also requires the same version of a shallow clone and of an archive.
show() {
  git clone --quiet --depth 1 "file://$PWD" ../shallow
  git archive HEAD | copy ../archive
  version=$(sh packaging/version.sh "$@")
  test "$(sh ../shallow/packaging/version.sh "$@") $(sh ../archive/packaging/version.sh "$@")" = "$version $version"
  rm -rf ../shallow ../archive
  echo "$version"
}
mkdir -p source/packaging && cd source
cp "$checkout/.gitattributes" . && cp "$checkout/packaging/version.sh" packaging
git init --quiet 2>/dev/null
release 1.0.0 2027-01-01T00:00:00Z
git tag v7.0.0
show --release
commit 2027-01-02T00:00:00Z # the changelog still begins with the release
tar -c VERSION CHANGELOG.md packaging | copy inside # of another checkout
sh inside/packaging/version.sh
show
sed -i.old '3s/.*/## Unreleased/' CHANGELOG.md
commit 2027-01-05T09:30:00Z
show --release
echo changed >>CHANGELOG.md
sh packaging/version.sh
commit 2027-01-05T09:30:01Z
show
release 1.0.1 2027-02-01T00:00:00Z
show --release
`

func TestBuildsSortBetweenReleases(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "git")
	built := sh(t, t.TempDir(), history)
	require.Equal(t, []string{
		"1.0.0", "1.0.0.1+unknown", "1.0.0.20270102000000+gCOMMIT",
		"1.0.0.20270105093000+gCOMMIT", "1.0.0.20270105093000.1+gCOMMIT.dirty", "1.0.0.20270105093001+gCOMMIT", "1.0.1",
	}, strings.Fields(regexp.MustCompile(`\+g[0-9a-f]+`).ReplaceAllString(built, "+gCOMMIT")))

	ascending := append([]string{"0.0.0+b90709c", "0.4.0"}, strings.Fields(built)...)
	for name, older := range map[string]func(t *testing.T, a, b string){
		"agents": func(t *testing.T, a, b string) {
			t.Helper()
			require.Negative(t, harness.Must(trust.CompareVersions(a, b)), "%s and %s", a, b)
		},
		"dpkg": func(t *testing.T, a, b string) {
			t.Helper()
			tier.Programs(t, "dpkg")
			sh(t, ".", "dpkg --compare-versions "+a+"-1 lt "+b+"-1")
		},
		"rpm": func(t *testing.T, a, b string) {
			t.Helper()
			tier.Programs(t, "rpm")
			require.Equal(t, "-1", sh(t, ".", `rpm --eval '%{lua: print(rpm.vercmp("`+a+`", "`+b+`"))}'`), "%s and %s", a, b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for i, next := range ascending[1:] {
				older(t, ascending[i], next)
			}
		})
	}
}

// The changelog decides whether a commit can be released, so it has to agree with the file VERSION.
func TestChangelogNamesTheVersion(t *testing.T) {
	t.Parallel()
	version := strings.TrimSpace(string(harness.Must(os.ReadFile(filepath.Join(checkout, "VERSION")))))
	headings := regexp.MustCompile(`(?m)^## (\S+)`).FindAllSubmatch(harness.Must(os.ReadFile(filepath.Join(checkout, "CHANGELOG.md"))), -1)
	if string(headings[0][1]) == "Unreleased" {
		headings = headings[1:]
	} else {
		require.Less(t, len(compat.Versions()), len(headings), "%s is released: begin CHANGELOG.md with ## Unreleased", version)
	}
	require.Equal(t, version, string(headings[0][1]))
}
