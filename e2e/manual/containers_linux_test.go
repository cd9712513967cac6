package manual

import (
	"os/exec"
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// runsContainers pulls images through the mesh, and rolls out the examples with containers.
func runsContainers(r *reader) {
	r.needs("podman", "crun", "prometheus-alertmanager")
	if err := exec.CommandContext(r.t.Context(), "docker", "compose", "version").Run(); err != nil {
		tier.Missing(r.t, "docker compose is not on this machine")
	}
	you, kiosk, registry := r.machine("eu1"), r.machine("kiosk-17"), r.registry()
	you.trust(registry)
	kiosk.trust(registry)
	kiosk.fetch(".", "testdata/engine.sh")
	kiosk.run("sh engine.sh")
	you.cluster()
	you.enrol(kiosk, "site=berlin")
	you.fetch(".", repository+"/examples")

	p := r.open("images.md")
	require.Contains(r.t, p.through("--allow", you), "nodes may fetch from: docker.io")
	you.run("redflag mirror origins --allow " + registry.ip) // the registry is in our own network
	p.before("prefetch", kiosk)
	kiosk.run("podman pull --quiet ghcr.io/example/shop:2.1")
	you.await("redflag logs --agent kiosk-17 --grep content", `bytes=\d{6,} .*from=eu1`)
	you.run("redflag rollout create --kind scan --to all")
	you.await("redflag images ghcr.io/example/shop", "sha256")
	p.with("daily", closedDay()).through("prefetch", you)
	kiosk.run("podman login --authfile /etc/redflag/docker/config.json --username kiosk --password example ghcr.io")
	p.rest(kiosk)

	runsAUnit(you, kiosk)

	p = r.open("compose.md")
	p.through("--watch", you)
	require.Contains(r.t, kiosk.run(`curl -fsS -d "2 x tea" http://127.0.0.1:8080/cgi-bin/order`), "site berlin")
	you.awaitRollout(p.rest(you))
	require.Empty(r.t, kiosk.run("podman ps --quiet"))
	kiosk.run("grep tea /var/lib/redflag-agent/artifacts/shop/state/.project/data/orders")

	r.open("examples/monitoring/README.md").through("operator create", you)
	you.write("alertmanager.yml", "{route: {receiver: nobody}, receivers: [{name: nobody}]}")
	you.start("prometheus-alertmanager --config.file alertmanager.yml --storage.path alerts --cluster.listen-address=")
	you.await("redflag notify --alertmanager http://127.0.0.1:9093 --test", ".")
	you.run("curl -fsS http://127.0.0.1:9093/api/v2/alerts | grep RedFlagEvent")

	// The engine has no networks, so the commands for the node's container are typed outside a container.
	registry.start("redflag node --id eu1 --region eu-west --data-dir /data")
	registry.await("redflag nodes --credential /data/operator.json", "leader")
	r.open("deployment.md").with("docker compose -f packaging/compose.yaml exec eu1 /", "REDFLAG_PASSPHRASE=only-an-example ").
		skipTo("exec eu1").through("token create", registry)
	kiosk.run("sudo redflag agent images disable")
}

// runsAUnit types the example for Quadlet. The podman of Debian 12 lacks Quadlet, so the machine has
// a unit in place of the generated one.
func runsAUnit(you, kiosk *machine) {
	kiosk.run("redflag agent images enable --podman --listen 127.0.0.1:7528 --registry own.example.org")
	kiosk.run("redflag agent images enable --podman")
	require.Contains(kiosk.t, kiosk.run("grep -A5 own.example.org /etc/containers/registries.conf.d/95-redflag.conf"), ":7528", "a repeat keeps the flags")
	kiosk.write("/etc/systemd/system/shop.service", `[Unit]
AssertPathExists=/etc/containers/systemd/unit/shop.container
[Service]
ExecStart=podman run --rm --name unit --network host docker.io/library/nginx:1.29 sh -c "touch index.html; httpd -f -p 8080"
ExecStop=podman rm --force --time 0 unit`)
	you.run("cd examples/quadlet")
	you.open("examples/quadlet/README.md").with("shop --version", "unit --version").rest(you)
	you.run("cd")
	kiosk.run("systemctl stop shop")
}

// registry boots a machine that has the images of the examples, under the names of their registries.
func (r *reader) registry() *machine {
	r.needs("docker-registry", "skopeo", "busybox", "openssl")
	m := r.machine("registry")
	names := []string{"docker.io", "index.docker.io", "registry-1.docker.io", "ghcr.io", "quay.io"}
	r.resolve(m, names...)
	m.fetch(".", "testdata/registry.sh")
	m.run("sh registry.sh " + strings.Join(names, " "))
	return m
}

// trust makes the programs that start from now on accept the certificate of a registry.
func (m *machine) trust(registry *machine) {
	m.fetch("../../etc/ssl/certs", registry.path(home+"/registry.crt"))
}
