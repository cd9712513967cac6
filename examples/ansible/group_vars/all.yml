---
# The packages on the machine that runs Ansible, by format: those that make package has built.
redflag_packages:
  deb: "{{ lookup('ansible.builtin.fileglob', playbook_dir + '/../../dist/redflag_*.deb') }}"
  rpm: "{{ lookup('ansible.builtin.fileglob', playbook_dir + '/../../dist/redflag-*.rpm') }}"
# The mesh address of a node, host:port.
redflag_node: eu-west-1.example.org:7420
# Flags of redflag agent enrol. These let RedFlag patch and restart a machine, and switch off its own updates.
redflag_flags: --system --allow-reboot --no-auto-updates
