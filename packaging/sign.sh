#!/usr/bin/env bash
# Turns the directory of a release into what a web server offers at URL: sign.sh KEY URL DIRECTORY.
# It adds signed repositories for apt and rpm, the files that add them to a machine, and the signature
# of SHA256SUMS. KEY names a secret key of gpg. Without DIRECTORY it only checks that it could sign.
set -euo pipefail
key=${1:-} url=${2:-} dir=${3:-}

fail() {
  echo "$*" >&2
  exit 2
}
usage="make release KEY=releases@example.org URL=https://packages.example.org"
[ -n "$key" ] && [ -n "$url" ] || fail "Name the key that signs, and the address of the web server: $usage
With neither, nothing is signed."
[[ $url =~ ^https?://[][A-Za-z0-9.:-]+(/[A-Za-z0-9._~/%+-]*)?$ ]] || fail "URL must be an http or https address without a password or a query: $usage"
url=${url%/}
for program in gpg:gpg apt-ftparchive:apt-utils createrepo_c:createrepo-c rpmsign:rpm; do
  command -v "${program%:*}" >/dev/null || fail "A release needs ${program%:*}. On Debian, run: apt install ${program#*:}"
done
fingerprint=$(gpg --batch --with-colons --list-secret-keys -- "$key" 2>/dev/null |
  awk -F: '$1 == "fpr" && last == "sec" { print $10 } { last = $1 }') || fail "gpg has no secret key $key. docs/release.md says how to create one."
[[ $fingerprint =~ ^[0-9A-F]+$ ]] || fail "gpg has several secret keys for $key. Name one by its fingerprint:" $fingerprint

sign() { gpg --yes --local-user "$fingerprint" --digest-algo SHA256 --armor "$@"; }
sign --detach-sign </dev/null >/dev/null || fail "gpg cannot sign with $key. If the key has expired, extend it with gpg --quick-set-expire."
[ -n "$dir" ] || exit 0

umask 022
export LC_ALL=C
cd "$dir"
gpg --armor --export-options export-minimal --export "$fingerprint" >redflag.asc
sign --detach-sign --output SHA256SUMS.asc SHA256SUMS

mkdir -p apt/pool
cp -- *.deb apt/pool
(
  cd apt
  architectures=$(printf '%s\n' pool/*.deb | sed -E 's/.*_(.*)\.deb/\1/' | sort -u | xargs)
  for arch in $architectures; do
    list=dists/stable/main/binary-$arch/Packages
    mkdir -p "${list%/*}"
    apt-ftparchive --arch "$arch" packages pool >"$list"
    gzip --force --keep --no-name --best "$list"
  done
  # Without Valid-Until: the repository must keep working until the next release, whenever that is.
  fields=(Origin=RedFlag Label=RedFlag Suite=stable Codename=stable Components=main "Architectures=$architectures")
  apt-ftparchive "${fields[@]/#/-oAPT::FTPArchive::Release::}" release dists/stable >Release
  sign --clearsign --output dists/stable/InRelease Release
  rm Release
)
# The key has a file of its own, because apt before 2.4 reads none inside this one.
cat >redflag.sources <<END
Types: deb
URIs: $url/apt
Suites: stable
Components: main
Signed-By: /usr/share/keyrings/redflag.asc
END

# Only these copies get a signature, so that everybody can reproduce the checksums of the others.
mkdir -p rpm
cp -- *.rpm rpm
rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_name $fingerprint" --define "_gpg_digest_algo sha256" rpm/*.rpm >/dev/null
createrepo_c --quiet --no-database --general-compress-type gz rpm
sign --detach-sign rpm/repodata/repomd.xml
cp redflag.asc rpm/repodata/repomd.xml.key # where zypper looks
cat >redflag.repo <<END
[redflag]
name=RedFlag
baseurl=$url/rpm
enabled=1
gpgcheck=1
repo_gpgcheck=1
gpgkey=$url/redflag.asc
END
echo "Signed with the key $fingerprint. Copy all of $dir to $url."
