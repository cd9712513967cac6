#!/bin/sh
# Unpacks Debian 12's UEFI firmware, its shim, its signed GRUB, and an earlier GRUB that this shim revokes. It uses the
# Debian mirrors of this machine, and writes firmware/, shim/, grub/ and revoked/ into the current directory.
set -eu
mirror() { apt-get indextargets --format '$(REPO_URI)' "Label: $1" | head -n 1; }
mkdir -p lists/partial empty
: >status
cat >sources.list <<END
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(mirror Debian) bookworm main
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(mirror Debian-Security) bookworm-security main
END
cat >apt.conf <<END
Dir::Etc { SourceList "$PWD/sources.list"; SourceParts "$PWD/empty"; };
Dir::State { Lists "$PWD/lists"; status "$PWD/status"; };
Dir::Cache "$PWD";
Acquire { Languages "none"; Check-Valid-Until "false"; };
APT::Sandbox::User "root";
END
apt-get -qq -c apt.conf update

# unpack DIRECTORY PACKAGE
unpack() {
	apt-get -qq -c apt.conf download "$2"
	dpkg-deb --extract ./*.deb "$1"
	rm ./*.deb
}
unpack firmware ovmf
unpack shim shim-signed
unpack grub grub-efi-amd64-signed
unpack revoked grub-efi-amd64-signed=1+2.06+13+deb12u1
