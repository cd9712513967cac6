package packaging

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// publish gives a copy of this checkout a module path, and enters the directory of a user.
// git is redirected from the host to the copy, and may not use the network.
const publish = `
module=example.invalid/owner/redflag.git
export GIT_CONFIG_GLOBAL=$1/gitconfig
git config --global user.name test
git config --global user.email test@example.invalid
git config --global gc.auto 0
git config --global core.compression 0
git config --global protocol.allow never
git config --global protocol.file.allow always
git config --global "url.file://$1/.insteadOf" https://example.invalid/owner/

mkdir "$1/redflag.git" "$1/user"
git -c safe.directory='*' -C .. ls-files -z --cached --others --exclude-standard |
  tar -C .. --null --ignore-failed-read -T - -c | tar -C "$1/redflag.git" -x
cd "$1/redflag.git"
git init --quiet
git add .
git commit --quiet --message before
make module-path MODULE=no-host 2>/dev/null && exit 1
make module-path MODULE=$module
go list -deps -test ./... >/dev/null # every import has a package
grep -q "pkg: $module/node" .golangci.yml
git commit --quiet --all --message after
git tag v1.0.0

cd "$1/user"
export GOPROXY="file://$(go env GOMODCACHE)/cache/download" GOPRIVATE=$module GONOPROXY=$module GOSUMDB=off
export GOMODCACHE=$1/modules GOFLAGS="${GOFLAGS:-} -modcacherw" CGO_ENABLED=0
`

const importAPI = `
go mod init example.invalid/user
cat >main.go <<END
package main

import "$module/api"

func main() { println("the rate is", api.Rate(8e6).String()) }
END
go get $module/api@v1.0.0
go run .
`

const installAndRun = `
GOBIN=$PWD go install $module/cmd/redflag@v1.0.0
./redflag version
./redflag demo --once
`

// asUser publishes the module, and returns the output of a user's script.
func asUser(t *testing.T, script string) string {
	t.Helper()
	tier.Programs(t, "bash", "git", "make", "tar")
	if _, err := os.Stat("../.git"); err != nil {
		tier.Missing(t, "this is no checkout of git")
	}
	output, err := exec.CommandContext(t.Context(), "bash", "-ec", publish+script, "bash", t.TempDir()).CombinedOutput()
	require.NoError(t, err, string(output))
	return string(output)
}

func TestOtherModulesImportTheAPI(t *testing.T) {
	t.Parallel()
	tier.CI(t, "compiles another module")
	require.Contains(t, asUser(t, importAPI), "the rate is 8mbit")
}

func TestGoInstallGivesABinaryWithItsVersion(t *testing.T) {
	tier.Release(t, "compiles the whole program again")
	require.Regexp(t, `(?m)^redflag 1\.0\.0\b[^.]`, asUser(t, installAndRun))
}
