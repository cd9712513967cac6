# Lets podman play the Docker daemon. The machine has no controllers of control groups, which only
# crun can do without.
set -e
rm -rf /etc/containers /etc/docker /var/lib/containers
mkdir /etc/containers
cd /etc/containers
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >policy.json
touch registries.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "/var/lib/containers"\nrunroot = "/run/containers"\n' >storage.conf
cat >containers.conf <<END
[containers]
cgroups = "disabled"
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
[engine]
runtime = "crun"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
END
systemd-run podman system service --time 0 unix:///run/docker.sock
until docker version >/dev/null 2>&1; do sleep 0.1; done
