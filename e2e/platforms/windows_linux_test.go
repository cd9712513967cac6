package platforms

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// Paths in a guest that runs Wine.
const (
	driveC      = "/root/.wine/drive_c/"
	windowsData = driveC + "ProgramData/RedFlag/redflag-agent/"
)

// windowsPC is a guest that runs Wine.
type windowsPC struct {
	*guest
	exe []byte
}

func newWindowsPC(t *testing.T) *windowsPC {
	t.Helper()
	dir := platformTest(t, "wixl", "makensis")
	w := &windowsPC{newGuest(t), harness.Must(os.ReadFile(filepath.Join(dir, "redflag.exe")))}
	w.write(driveC+"ProgramData/RedFlag/agent.yaml", "swarm-listen: 127.0.0.1:0\r\nreboot-command: cmd.exe /c mkdir C:\\reboot\r\n")
	w.boot()
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(noFonts.ReplaceAllString(w.Log("events"), ""))
		}
	})
	return w
}

// boot starts Wine with its services. Wine prints events instead of storing them.
func (w *windowsPC) boot() {
	w.T.Helper()
	w.shell(`wineserver64 -p; wine64 wineboot 2>>"$1"`, w.Path("events.log"))
}

func (w *windowsPC) wine(args ...string) string {
	w.T.Helper()
	return w.shell(`cd "$1"; shift; WINEDEBUG=-all wine64 "$@"`, append([]string{w.Dir}, args...)...)
}

// build runs a program of this machine in the directory of the mesh.
func (w *windowsPC) build(name string, args ...string) {
	w.T.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = w.Dir
	out, err := cmd.CombinedOutput()
	require.NoError(w.T, err, "%s", out)
}

// binary writes redflag.exe with another version, and returns its path.
func (w *windowsPC) binary(version string) string {
	return w.write(w.Path(version, "bin", "redflag.exe"), string(bytes.ReplaceAll(w.exe, []byte("1.0.0-platforms"), []byte(version+"-platforms"))))
}

// msi builds RedFlag's own package, and returns its name. version is that of the binary in it.
func (w *windowsPC) msi(product, version string) string {
	w.binary(version)
	w.write(w.Path(version, "THIRD_PARTY_NOTICES"), "notices")
	w.build("wixl", "--arch", "x64", "-D", "Version="+product, "-D", "Files="+version, "-o", version+".msi", harness.Must(filepath.Abs(harness.Repository+"/packaging/redflag.wxs")))
	return version + ".msi"
}

// current reads a file of an artifact's current version, as a script would find it.
func (w *windowsPC) current(artifact, file string) string {
	dir := strings.NewReplacer(`C:\`, driveC, `\`, "/").Replace(w.read(windowsData + "artifacts/" + artifact + "/current.txt"))
	return w.read(dir + "/" + file)
}

// TestPlatformWindows follows a machine from the installation of the MSI to its removal.
func TestPlatformWindows(t *testing.T) {
	w := newWindowsPC(t)
	t.Log(w.wine("--version"))
	w.write(driveC+"ProgramData/RedFlag/agent.env", "\ufeffhttps_proxy='http://ops:pa#ss@"+w.First.Runtime.Mesh+"'\r\n") // loopback needs no proxy
	w.wine("msiexec", "/i", w.msi("1.0.0", "1.0.0"), "/qn", "NODE="+w.First.Runtime.Mesh, "REGION=eu", "ID=a1", "TOKEN="+w.Run("token", "create"))
	w.AwaitAgent("1.0.0-platforms")
	assert.Contains(t, w.wine("sc", "query", "redflag-agent"), "RUNNING")
	assert.Contains(t, w.Log("events"), "agent started")
	assert.Empty(t, w.shell(`find "$1" -perm /007`, windowsData+"identity/key.pem"), "Wine turns access lists into permissions")
	t.Log("MSI installed, service running, agent enrolled, event log written, key private")

	w.installsFiles()
	w.runsBundles()

	w.endsAs(api.StateSucceeded, w.shipToAgent(w.binary("1.1.0"), "redflag", "1.1.0", "--type", "self"))
	w.AwaitAgent("1.1.0-platforms")

	installed := w.upgradesItsMSI()
	w.endsAs(api.StateSucceeded, w.shipToAgent(w.Path("app.bin"), "proxied", "1", "--check-within", "10s", "--check", "command:if defined https_proxy (exit 0) else (exit 1)"))
	t.Log("MSI upgraded, identity and proxy kept")

	notices := w.file(driveC + "Program Files/RedFlag/THIRD_PARTY_NOTICES.txt")
	require.FileExists(t, notices)
	w.wine("msiexec", "/x", installed, "/qn")
	require.NoFileExists(t, notices)
	w.Eventually("service and agent are gone", func() bool {
		_, err := w.attempt("wine64", "sc", "query", "redflag-agent")
		return err != nil && !strings.Contains(w.wine("tasklist"), "redflag")
	})
	require.Equal(t, "one", w.current("app", "app.bin"))
	t.Log("MSI removed, data kept")
}

// upgradesItsMSI installs newer packages while the service runs. Wine never waits for a service that an
// MSI stops, and keeps redflag.exe if that still runs. It returns the package that is installed at the end.
// Each run of an MSI takes half a minute, so only the long form has more than one.
func (w *windowsPC) upgradesItsMSI() string {
	const service = `HKLM\System\CurrentControlSet\Services\redflag-agent`
	const upgradeCode = `HKLM\Software\Microsoft\Windows\CurrentVersion\Installer\UpgradeCodes\25A2C3F6E0D8E5A4A935F1D0A4B3C711`
	candidate, before := w.msi("2.0.0", "2.0.0"), w.products()
	require.Len(w.T, before, 1)
	if tier.Long() {
		_, err := w.attempt("sh", "-c", `cd "$0" && wine64 msiexec /i "$1" /qn NODE="$2" TOKEN=mistyped`, w.Dir, candidate, w.First.Runtime.Mesh)
		require.Error(w.T, err)
		require.Equal(w.T, before, w.products(), "a failed upgrade leaves the old product")
	}

	upgrade := func(version string) {
		// When Wine removes a product, it forgets the upgrade code of the others too.
		w.wine("reg", "add", upgradeCode, "/f", "/v", w.products()[0])
		w.wine("msiexec", "/i", version+".msi", "/qn")
		w.AwaitAgent(version + "-platforms")
		require.Len(w.T, w.products(), 1, version)
		require.Contains(w.T, w.wine("sc", "query", "redflag-agent"), "RUNNING")
	}
	upgrade("2.0.0")
	if !tier.Long() {
		return candidate
	}
	w.wine("reg", "add", service, "/v", "Environment", "/t", "REG_MULTI_SZ", "/d", "SITE=berlin")
	w.msi("2.0.0", "2.0.1") // as a release after its candidate
	upgrade("2.0.1")
	require.Contains(w.T, w.wine("reg", "query", service), "SITE=berlin")
	return "2.0.1.msi"
}

// products returns the packed codes of the products that Windows Installer knows.
func (w *windowsPC) products() []string {
	return regexp.MustCompile(`[0-9A-F]{32}`).FindAllString(w.wine("reg", "query", `HKLM\Software\Classes\Installer\Products`), -1)
}

func (w *windowsPC) installsFiles() {
	w.endsAs(api.StateSucceeded, w.shipToAgent(w.write(w.Path("app.bin"), "one"), "app", "1"))
	require.Equal(w.T, "one", w.current("app", "app.bin"))
	w.endsAs(api.StateSucceeded, w.shipToAgent(w.write(w.Path("app.bin"), "two"), "app", "2",
		"--check", "unit:redflag-agent", "--check", `command:if exist "%ProgramFiles%\RedFlag" (exit 0) else (exit 1)`))
	require.Equal(w.T, "two", w.current("app", "app.bin"))
	w.endsAs(api.StateSucceeded, w.sendToAgent("app", "--kind", "rollback"))
	require.Equal(w.T, "one", w.current("app", "app.bin"))

	w.write(w.Path("site", "Größe und Preis", "index.html"), "page")
	w.endsAs(api.StateSucceeded, w.shipToAgent(w.Path("site"), "site", "1"))
	require.Equal(w.T, "page", w.current("site", "Größe und Preis/index.html"))
}

func (w *windowsPC) runsBundles() {
	w.write(w.Path("till", "install.cmd"), "echo %REDFLAG_STEP% %REDFLAG_VERSION% in %ProgramData% >C:\\till.txt\r\nexit /b %REDFLAG_PARAM_code%\r\n")
	w.write(w.Path("till", "rollback.cmd"), "echo back to %REDFLAG_PREVIOUS% >C:\\till.txt\r\n")
	w.endsAs(api.StateSucceeded, w.shipToAgent(w.Path("till"), "till", "1", "--type", "exec", "--param", "code=0"))
	require.Equal(w.T, `install 1 in C:\ProgramData`, w.read(driveC+"till.txt"))
	require.Contains(w.T, w.endsAs(api.StateRolledBack, w.shipToAgent(w.Path("till"), "till", "2", "--type", "exec", "--param", "code=7")), "exit status 7")
	require.Equal(w.T, "back to 1", w.read(driveC+"till.txt"))
}

// TestPlatformWindowsInstallers installs the service without the MSI, and then installs packages built with wixl
// and setup programs built with NSIS.
func TestPlatformWindowsInstallers(t *testing.T) {
	tier.Release(t, "builds and runs many installers under Wine")
	w := newWindowsPC(t)
	exe := w.binary("1.0.0")
	w.wine(exe, "agent", "install-service", "--node", w.First.Runtime.Mesh, "--region", "eu", "--id", "a1", "--token", w.Run("token", "create"))
	w.AwaitAgent("")
	w.installsPackages()
	w.runsSetupPrograms()
	w.installsWrappers()

	w.wine(exe, "snapshot", "save", "state.snapshot", "--credential", `n1\operator.json`)
	require.Contains(t, w.Run("snapshot", "inspect", w.Path("state.snapshot")), "checksum verified")
}

// failingCheck are the flags of a health check that never passes.
var failingCheck = []string{"--check", "command:exit 1", "--check-within", "1s"}

func (w *windowsPC) installsPackages() {
	const installed = driveC + "Program Files/Till/version.txt"
	build := func(version string) string {
		w.write(w.Path("version.txt"), version)
		w.build("wixl", "--arch", "x64", "-D", "Version="+version, "-o", "Till Setup.msi", harness.Must(filepath.Abs("testdata/till.wxs")))
		return w.Path("Till Setup.msi")
	}
	ship := func(file, version string, flags ...string) string {
		return w.shipToAgent(file, "till", version, append([]string{"--type", "msi", "--args", `SHOP="High Street"`}, flags...)...)
	}
	first := build("1.0.0")
	w.wine("msiexec", "/i", "Till Setup.msi", "/qn", "SHOP=manual")
	w.endsAs(api.StateSucceeded, ship(first, "1"))
	require.Contains(w.T, w.wine("reg", "query", `HKLM\Software\Till`), "manual", "what is installed is left alone")

	w.endsAs(api.StateSucceeded, ship(build("2.0.0"), "2"))
	require.Equal(w.T, "2.0.0", w.read(installed))
	require.Contains(w.T, w.wine("reg", "query", `HKLM\Software\Till`), "High Street")
	bad := ship(build("3.0.0"), "3", failingCheck...)
	require.Contains(w.T, w.endsAs(api.StateFailed, bad), "only the uninstaller can remove it")
	require.Equal(w.T, "3.0.0", w.read(installed))
	w.uninstalls(bad)
	require.Equal(w.T, "2.0.0", w.read(installed))
}

// uninstalls rolls back the install of a command, and allows its uninstaller to run.
func (w *windowsPC) uninstalls(command string) {
	var back harness.Rollout
	w.RunJSON(&back, "rollout", "rollback", strings.TrimSuffix(command, ":a1"), "--yes")
	w.endsAs(api.StateSucceeded, back.ID+":a1")
}

func (w *windowsPC) runsSetupPrograms() {
	const installed = driveC + "Program Files/Scanner/version.txt"
	ship := func(version, code string, flags ...string) string {
		w.build("makensis", "-NOCD", "-DVERSION="+version, "-DCODE="+code, harness.Must(filepath.Abs("testdata/scanner.nsi")))
		return w.shipToAgent(w.Path("setup.exe"), "scanner", version, append([]string{"--type", "exe", "--args", "/S", "--product", "scanner * (x64)"}, flags...)...)
	}
	restartDue := func() bool {
		return strings.Contains(w.Run("agents", "show", "a1", "--json"), `"reboot_pending": true`)
	}

	require.Contains(w.T, w.endsAs(api.StateRolledBack, ship("1", "1603")), "1603 (a fatal error)")
	require.NoFileExists(w.T, w.file(installed))
	w.endsAs(api.StateSucceeded, ship("2", "5", "--success-code", "5"))
	w.endsAs(api.StateSucceeded, ship("3", "3010", "--reboot", "never"))
	w.Eventually("the machine reports that it needs a restart", restartDue)
	require.NoDirExists(w.T, w.file(driveC+"reboot"))

	id := ship("4", "3010")
	w.awaitRebootRequest(driveC+"reboot", id)
	w.shell("wineserver64 -k; wineserver64 -w")
	w.boot()
	w.endsAs(api.StateSucceeded, id)
	require.Equal(w.T, "4", w.read(installed))
	w.Eventually("no restart is due any more", func() bool { return !restartDue() })
}

// installsWrappers installs packages that only run a setup program, and register no product of their own.
func (w *windowsPC) installsWrappers() {
	const installed = driveC + "Program Files/Scanner/version.txt"
	ship := func(version string, flags ...string) string {
		w.build("makensis", "-NOCD", "-DVERSION="+version, "-DCODE=0", harness.Must(filepath.Abs("testdata/scanner.nsi")))
		w.build("wixl", "--arch", "x64", "-D", "Version="+version, "-D", "Setup=Z:"+strings.ReplaceAll(w.Path(version+".exe"), "/", `\`),
			"-o", "wrapper.msi", harness.Must(filepath.Abs("testdata/wrapper.wxs")))
		require.NoError(w.T, os.Rename(w.Path("setup.exe"), w.Path(version+".exe")))
		return w.shipToAgent(w.Path("wrapper.msi"), "wrapper", version, append([]string{"--type", "msi"}, flags...)...)
	}
	require.Contains(w.T, w.endsAs(api.StateFailed, ship("5")), "--product")
	require.Equal(w.T, "5", w.read(installed))
	w.endsAs(api.StateSucceeded, ship("6", "--product", "Scanner *"))
	bad := ship("7", append([]string{"--product", "Scanner *"}, failingCheck...)...)
	w.endsAs(api.StateFailed, bad)
	w.uninstalls(bad)
	require.Equal(w.T, "6", w.read(installed))
}
