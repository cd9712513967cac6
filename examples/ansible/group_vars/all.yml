---
# The packages on the machine that runs Ansible, by format. See docs/release.md.
redflag_packages:
  deb: redflag_1.1.0-1_amd64.deb
  rpm: redflag-1.1.0-1.x86_64.rpm
# The mesh address of a node, host:port.
redflag_node: eu-west-1.example.org:7420
# Flags of redflag agent enrol. These let RedFlag patch and restart a machine, and switch off its own updates.
redflag_flags: --system --allow-reboot --no-auto-updates
