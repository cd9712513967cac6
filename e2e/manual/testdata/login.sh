# login.sh PUBLIC-KEY adds the user reader, who may use sudo and log in by SSH with that key. Root cannot log in.
set -e
useradd --shell /bin/bash --password '*' reader
echo 'reader ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/reader
install -d -m 700 ~reader/.ssh
echo "$1" >~reader/.ssh/authorized_keys
chown -R reader: ~reader
printf 'StrictHostKeyChecking accept-new\nLogLevel ERROR\n' >/etc/ssh/ssh_config

getent passwd sshd >/dev/null || useradd --system sshd
rm -f /etc/ssh/ssh_host_*
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
cat >/etc/ssh/sshd_config <<END
HostKey /etc/ssh/ssh_host_ed25519_key
KexAlgorithms curve25519-sha256
PermitRootLogin no
PasswordAuthentication no
Subsystem sftp internal-sftp
END
systemd-run --quiet --unit login --service-type notify --property RuntimeDirectory=sshd "$(command -v sshd)" -D
