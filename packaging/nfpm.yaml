# Configuration of nfpm for the .deb and .rpm packages. release.sh runs it in a directory
# that holds these files.
name: redflag
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
release: 1
section: admin
priority: optional
maintainer: RedFlag <redflag@example.invalid>
license: LicenseRef-All-Rights-Reserved
description: |
  Distributes signed updates to machines in many regions, from peer to peer.
  One binary is the regional node, the agent and the operator's tool.
changelog: changelog.yaml
overrides: # deltas of packages need the recommended programs
  deb:
    scripts: {postremove: packaging/postremove.sh}
    recommends: [xz-utils, zstd]
  rpm:
    recommends: [xz, zstd]
# packaging/compress compresses both formats afterwards.
deb:
  compression: none
rpm:
  compression: gzip:0
  group: System Environment/Daemons
  summary: Signed updates for machines in many regions, from peer to peer
  buildhost: localhost # the same on every machine
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
contents:
  - src: bin/redflag
    dst: /usr/bin/redflag
    file_info: {mode: 0755}
  - src: packaging/redflag-agent.service
    dst: /usr/lib/systemd/system/redflag-agent.service
  - src: packaging/redflag-node.service
    dst: /usr/lib/systemd/system/redflag-node.service
  - src: packaging/redflag-backup.service
    dst: /usr/lib/systemd/system/redflag-backup.service
  - src: packaging/redflag-backup.timer
    dst: /usr/lib/systemd/system/redflag-backup.timer
  - src: packaging/redflag-notify.service
    dst: /usr/lib/systemd/system/redflag-notify.service
  - src: packaging/redflag-standby.service
    dst: /usr/lib/systemd/system/redflag-standby.service
  - src: packaging/redflag-patches.service
    dst: /usr/lib/systemd/system/redflag-patches.service
  - src: packaging/redflag-patches.timer
    dst: /usr/lib/systemd/system/redflag-patches.timer
  - src: packaging/redflag-users.service
    dst: /usr/lib/systemd/system/redflag-users.service
  # Not agent.yaml and node.yaml themselves: a unit starts as soon as its file exists.
  - {dst: /etc/redflag, type: dir}
  - {dst: /etc/redflag/policies, type: dir}
  - {src: packaging/agent.yaml.example, dst: /etc/redflag/agent.yaml.example, type: config|noreplace}
  - {src: packaging/node.yaml.example, dst: /etc/redflag/node.yaml.example, type: config|noreplace}
  # Profiles for firewalls. They open nothing until an administrator allows them.
  - {src: packaging/redflag.ufw, dst: /etc/ufw/applications.d/redflag, type: config|noreplace}
  - {src: packaging/redflag-agent.xml, dst: /usr/lib/firewalld/services/redflag-agent.xml}
  - {src: packaging/redflag-node.xml, dst: /usr/lib/firewalld/services/redflag-node.xml}
  - {src: help/bash, dst: /usr/share/bash-completion/completions/redflag}
  - {src: help/fish, dst: /usr/share/fish/vendor_completions.d/redflag.fish}
  - {src: help/zsh, dst: /usr/share/zsh/vendor-completions/_redflag, packager: deb}
  - {src: help/zsh, dst: /usr/share/zsh/site-functions/_redflag, packager: rpm}
  - {src: help/redflag.1.gz, dst: /usr/share/man/man1/redflag.1.gz, packager: deb}
  - {src: help/redflag.1.gz, dst: /usr/share/man/man1/redflag.1.gz, packager: rpm, type: doc}
  - {src: doc, dst: /usr/share/doc/redflag, type: tree, packager: deb}
  - src: packaging/lintian-overrides
    dst: /usr/share/lintian/overrides/redflag
    packager: deb
  # rpm's type for documentation allows no pattern: release.sh appends a line for each file.
