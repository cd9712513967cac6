#!/usr/bin/env bash
# Builds a release in dist/: release.sh VERSION PLATFORM..., where a platform is a pair
# such as linux/amd64. The same commit and the same Go, Node.js and xz give the same bytes.
# `make release` and `make package` call it. Needs GNU tar, xz, wixl for Windows, and nfpm in $NFPM.
# The .deb gets the keys that keyring.sh prints for $RELEASE_KEY.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$1
shift

umask 022
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date -r VERSION +%s)}
export SOURCE_DATE_EPOCH CGO_ENABLED=0 GOARM=7 LC_ALL=C
repo=$PWD
out=$repo/dist
keyring=$(packaging/keyring.sh "$version" "${RELEASE_KEY:-}")
rm -rf "$out"
mkdir "$out"
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

go run ./packaging/components -version "$version" -out "$out" "$@"

# The man page and the completions come from the commands, and are the same on all platforms.
go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$version" -o "$stage/redflag" ./cmd/redflag
mkdir "$stage/help"
"$stage/redflag" manual | gzip --no-name --best >"$stage/help/redflag.1.gz"
for shell in bash zsh fish; do
  "$stage/redflag" completion $shell >"$stage/help/$shell"
done

for platform in "$@"; do
  os=${platform%/*} arch=${platform#*/}
  root=$stage/redflag-$version
  rm -rf "$root"
  mkdir "$root"
  suffix=
  [ "$os" != windows ] || suffix=.exe
  # Without -buildvcs=false the bytes would depend on tags and on the depth of the clone.
  GOOS=$os GOARCH=$arch go build -trimpath -buildvcs=false \
    -ldflags "-s -w -X main.version=$version" -o "$root/bin/redflag$suffix" ./cmd/redflag
  cp CHANGELOG.md "$out/THIRD_PARTY_NOTICES" "$root"
  if [ "$os" = linux ]; then # also the context of the container image
    cp --parents packaging/{Dockerfile,compressors.sh,compose.yaml,*.service,*.timer,*.conf,*.ufw,*.xml} docs/operations/modules.md "$root"
  fi
  tar --create --directory "$stage" --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner "redflag-$version" |
    gzip --no-name >"$out/redflag_${version}_${os}_$arch.tar.gz"
  if [ "$os" = windows ]; then # the version of an MSI has three numbers only
    (cd "$root" && wixl --arch x64 -D "Version=$(cut -d. -f1-3 <<<"${version%%[-+]*}")" -D Files=. \
      --output "$out/redflag_${version}_$arch.msi" "$repo/packaging/redflag.wxs")
  fi
  [ "$os" = linux ] || continue

  # The packages hold the files of the archive, and what their formats want.
  cp packaging/{postinstall.sh,preremove.sh,postremove.sh,lintian-overrides,*.example} "$root/packaging"
  cp -r "$stage/help" "$root/help"
  sh packaging/manual.sh "$root/doc"
  cp packaging/copyright "$out/THIRD_PARTY_NOTICES" "$root/doc"
  gzip --no-name --best <CHANGELOG.md >"$root/doc/changelog.gz"
  cat >"$root/changelog.yaml" <<EOF
- semver: $version-1
  date: $(date --utc --date="@$SOURCE_DATE_EPOCH" +%FT%TZ)
  packager: RedFlag <redflag@example.invalid>
  deb: {urgency: medium, distributions: [stable]}
  changes: [{note: "Version $version. See changelog.gz for what is new."}]
EOF
  find "$root/doc" -type d -printf '  - {dst: /usr/share/doc/redflag/%P, packager: rpm, type: dir}\n' -o \
    -printf '  - {src: doc/%P, dst: /usr/share/doc/redflag/%P, packager: rpm, type: doc}\n' |
    sort | cat "$repo/packaging/nfpm.yaml" - >"$root/nfpm.yaml"
  if [ -n "$keyring" ]; then
    echo "$keyring" >"$root/redflag.asc"
    echo '  - {src: redflag.asc, dst: /usr/share/redflag/redflag.asc, packager: deb}' >>"$root/nfpm.yaml"
  fi
  for format in deb rpm; do
    (cd "$root" && ARCH=${arch/%arm/arm7} PACKAGE_VERSION=$version "$NFPM" package \
      --config nfpm.yaml --packager $format --target "$out/")
  done
done
# This takes most of the time. Packages that are only tried out can do without: UNCOMPRESSED=1.
if [ -z "${UNCOMPRESSED:-}" ]; then
  find "$out" \( -name '*.deb' -o -name '*.rpm' \) -exec go run ./packaging/compress {} +
fi

cd "$out"
sha256sum -- * >"$stage/SHA256SUMS"
mv "$stage/SHA256SUMS" .
