#!/bin/sh
# Downloads pairs of versions from the Debian sources of this machine, which has Debian 12 on amd64. It leaves the
# machine's own lists alone, and writes those of these folders into the current directory that are not there yet:
#
#   PAIR/old/, PAIR/new/   the files of both versions, whose names sort alike
#   PAIR/uploads           for some pairs, the changelog as lines of VERSION UNIXTIME, the newest first
#   debian13/bin/          xz and zstd of Debian 13
set -eu
top=$PWD
work=$(mktemp -d "$top/fetch.XXXXXX")
trap 'rm -rf "$work"' EXIT
sources=$(apt-get indextargets --format '$(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Created-By: Packages' | sort -u)

fail() {
	echo "$1; this needs Debian 12 with its security archive, and apt-get update" >&2
	exit 1
}

# use RELEASE ARCHITECTURE points apt at lists of its own.
use() {
	state=$work/$1-$2
	export APT_CONFIG="$state/apt.conf"
	if [ -e "$state" ]; then return; fi
	mkdir -p "$state/lists/partial" "$state/none"
	touch "$state/status"
	echo "$sources" | sed "s/bookworm/$1/; s,^,deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ," >"$state/sources.list"
	cat >"$APT_CONFIG" <<-END
		Dir { State "$state"; State::status "$state/status"; Cache "$state"; };
		Dir::Etc { sourcelist "$state/sources.list"; sourceparts "$state/none"; };
		APT { Architecture "$2"; Architectures "$2"; Sandbox::User "$(id -un)"; };
	END
	apt-get -qq update
}

# offers NAME... prints NAME=VERSION for each version, a package's newest first.
offers() { apt-cache madison "$@" | awk '!seen[$1, $3]++ { print $1 "=" $3 }'; }

# kernels PATTERN is offers for the kernels whose release matches.
kernels() { offers $(apt-cache pkgnames linux-image- | grep -E "^linux-image-$1-amd64\$") | sort -t= -k2Vr; }

# download FOLDER NAME=VERSION...
download() (
	[ $# -gt 1 ] || fail "apt offers no $1 version for $folder"
	mkdir "$1"
	cd "$1"
	shift
	apt-get -qq download "$@"
)

# packages RELEASE ARCHITECTURE NAME... takes the last two versions of those packages that have two.
packages() {
	use "$1" "$2"
	shift 2
	offered=$(offers "$@")
	download old $(echo "$offered" | awk -F= '++count[$1] == 2')
	download new $(echo "$offered" | awk -F= '++count[$1] == 2 { print newer } { newer = $0 }')
}

# uploads PACKAGE writes the file of that name.
uploads() {
	dpkg-deb --fsys-tarfile "$1" | tar -xO --wildcards './usr/share/doc/*/changelog*.gz' | zcat |
		awk '/^[a-z].*urgency=/ { version = substr($2, 2, length($2) - 2) } /^ -- / { sub(/.*>  /, ""); print version, $0 }' |
		while read -r version date; do echo "$version $(date -d "$date" +%s)"; done >uploads
}

browser() {
	packages trixie amd64 chromium-common
	uploads new/*
}

# level9 packs the new version of a large package as Google packs Chrome.
level9() {
	packages bookworm amd64 openjdk-17-jdk-headless
	deb=$(echo new/*)
	dpkg-deb --raw-extract "$deb" root
	dpkg-deb -Zxz -z9 --root-owner-group --build root "$deb" >/dev/null
	rm -r root
}

# last_kernels RELEASE PATTERN
last_kernels() {
	use "$1" amd64
	offered=$(kernels "$2")
	download new $(echo "$offered" | sed -n 1p)
	download old $(echo "$offered" | sed -n 2p)
}

# distant_kernels PATTERN pairs the new kernel of Debian 12 with the last one that is four weeks older.
distant_kernels() {
	use bookworm amd64
	cp -rl "$top/kernel12/new" .
	uploads new/*
	earlier=$(awk 'NR == 1 { limit = $2 - 28 * 86400 } $2 <= limit { print $1 }' uploads)
	download old $(kernels "$1" | grep -Fw -m1 "$earlier")
}

# program PAIR PACKAGE PATH takes one file from both versions of a package.
program() {
	for side in old new; do
		mkdir $side
		deb=$(echo "$top/$1/$side/$2"_*)
		dpkg-deb --fsys-tarfile "$deb" | tar -xO --wildcards "$3" >"$side/$(basename "$deb" .deb)"
	done
}

# Debian 13's programs need its libraries, and are started without an environment.
compressors() {
	use trixie amd64
	download debs xz-utils zstd libc6 liblzma5 libzstd1 liblz4-1 zlib1g
	for deb in debs/*; do dpkg-deb -x "$deb" .; done
	mkdir bin
	lib=$top/$folder/usr/lib/x86_64-linux-gnu
	for name in xz zstd; do
		cat >bin/$name <<-END
			#!/bin/sh
			exec "$lib/ld-linux-x86-64.so.2" --library-path "$lib" "$top/$folder/usr/bin/$name" "\$@"
		END
		chmod +x bin/$name
	done
}

# fill FOLDER COMMAND... keeps what the command writes, if it succeeds. Otherwise only the pairs that need it fail.
fill() {
	folder=$1
	shift
	if [ -e "$folder" ]; then return; fi
	mkdir "$work/$folder"
	(
		cd "$work/$folder"
		"$@"
		mv "$work/$folder" "$top"
	) & # as the left side of ||, it would go on after an error
	wait $! || echo "$folder could not be fetched" >&2
}

# The packages of the server are those of the month: serverPackages in e2e/network.
fill server packages bookworm amd64 libc6 libc-bin locales libssl3 openssl systemd libsystemd-shared openssh-server openssh-client \
	python3.11-minimal libpython3.11-stdlib perl-base libperl5.36 perl-modules-5.36 curl libcurl4 git tzdata sudo bind9-libs util-linux
fill arm64 packages bookworm arm64 libc6 libssl3 systemd libcurl4 openssh-server
fill chromium packages trixie amd64 chromium
fill chromium-common browser
fill kernel12 last_kernels bookworm '[0-9.]+-[0-9]+'
fill kernel12-distant distant_kernels '[0-9.]+-[0-9]+'
fill kernel13 last_kernels trixie '6\.12\.[0-9]+\+deb13[.0-9]*'
fill level9 level9
fill libcrypto program server libssl3 '*/libcrypto.so.3'
fill libcrypto-arm64 program arm64 libssl3 '*/libcrypto.so.3'
fill libsystemd program server libsystemd-shared '*/libsystemd-shared-*.so'
fill git program server git ./usr/bin/git
fill debian13 compressors
