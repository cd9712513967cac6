package manual

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/qemutest"
)

// TestReleaseUpgradeOfABootedMachine takes the web server of qemutest/bookworm.sh to Debian 13, and patches it there.
func TestReleaseUpgradeOfABootedMachine(t *testing.T) {
	if bootedImage == "" {
		t.Skip("make test-booted-upgrade runs this test")
	}
	r := newReader(t, newManual(t))
	r.patience = qemutest.Patience
	r.needs("busybox")
	source := r.bareMachine("deb", bootedImage)
	source.run("cp -rs " + bootedImage + "/www .; busybox httpd -h www")
	till := r.bootedMachine("till-1")
	till.run("grep bookworm /etc/os-release")
	till.run(debiansMenu)
	till.run(`sed -i '/^http {/a server { listen 8080; return 200 "open with $nginx_version"; }' /etc/nginx/nginx.conf; systemctl restart nginx`)
	oldKernel := till.kernel()
	f := enrolledFleet(r, r.bareMachine("eu1"), till.machine)
	f.scan(source)
	const visit = "curl -fsS http://till-1.example.org:8080"
	require.Contains(t, f.you.run(visit), "open with 1.22")

	preview := f.you.run("redflag patches approve 13 --release trixie --check unit:nginx.service --check-within 5m --rehearse-within 10m")
	for _, text := range []string{"no rollback", "would remove", "/etc/nginx/nginx.conf"} {
		require.Contains(t, preview, text)
	}
	f.requireSafetyNets()
	requireUnchanged(till)
	require.NotContains(t, till.run("cat /etc/apt/sources.list"), "trixie")

	f.you.patience = 50 * time.Minute
	f.install("13")
	f.you.patience = r.patience
	require.Equal(t, 1, till.vm.Boots(), "restarts")
	require.Contains(t, f.you.run(visit), "open with 1.26")
	f.you.await("redflag agents show till-1 --json", `"version": *"13"`)
	requirePatched(till, oldKernel)
	till.run("grep trixie /etc/os-release; grep bookworm /var/backups/redflag-apt-bookworm/etc/apt/sources.list")
	require.NotContains(t, till.run("cat /etc/apt/sources.list"), "bookworm")
	require.NotEmpty(t, till.version("systemd-cryptsetup"), "the new systemd only recommends it")
	require.Contains(t, f.you.run("! redflag rollout rollback "+f.rollout), "no rollback")

	source.run("cp -r --remove-destination " + bootedImage + "/later/* www")
	f.you.run("redflag rollout create --kind scan --to all --urgent --watch")
	f.approve()
	f.install("2026-12")
	till.awaitBoot()
	require.Contains(t, till.version("curl"), "+later1")
	f.you.await("redflag compliance", "100 ?%")
}

// install rolls a patch set out to the only machine, where the first try must succeed.
func (f *fleet) install(set string) {
	f.rollout = rolloutIn(f.you.run("redflag rollout create " + set + " --to all --no-retry"))
	result := f.awaitRollout("^(done|halted)")
	f.you.run("redflag commands show " + f.rollout + ":till-1")
	require.Contains(f.t, result, "1 succeeded")
}
