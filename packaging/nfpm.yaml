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
rpm:
  group: System Environment/Daemons
  summary: Signed updates for machines in many regions, from peer to peer
  buildhost: localhost # the same on every machine
contents:
  - src: bin/redflag
    dst: /usr/bin/redflag
    file_info: {mode: 0755}
  - src: packaging/redflag-agent.service
    dst: /usr/lib/systemd/system/redflag-agent.service
  - src: packaging/redflag-node.service
    dst: /usr/lib/systemd/system/redflag-node.service
  - src: packaging/redflag-notify.service
    dst: /usr/lib/systemd/system/redflag-notify.service
  - src: doc/*
    dst: /usr/share/doc/redflag/
    packager: deb
  # rpm has a type for documentation, which does not allow a pattern.
  - {src: doc/THIRD_PARTY_NOTICES, dst: /usr/share/doc/redflag/THIRD_PARTY_NOTICES, packager: rpm, type: doc}
  - {src: doc/changelog.gz, dst: /usr/share/doc/redflag/changelog.gz, packager: rpm, type: doc}
  - {src: doc/copyright, dst: /usr/share/doc/redflag/copyright, packager: rpm, type: doc}
  - {src: doc/modules.md, dst: /usr/share/doc/redflag/modules.md, packager: rpm, type: doc}
  - {src: doc/redflag-agent-system.conf, dst: /usr/share/doc/redflag/redflag-agent-system.conf, packager: rpm, type: doc}
  - src: packaging/lintian-overrides
    dst: /usr/share/lintian/overrides/redflag
    packager: deb
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
