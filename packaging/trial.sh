#!/usr/bin/env bash
# Tries make release with a throw-away key: trial.sh PREVIOUS DIRECTORY, where PREVIOUS is the commit of the last release.
# DIRECTORY/previous gets the web site of that release, and DIRECTORY/next the site after HEAD is released too.
# Both are for the address packages.example.org. The checkout and the user's own keys stay as they are.
set -euo pipefail
checkout=$(cd "$(dirname "$0")/.." && pwd)
previous=$1
mkdir -p "$2"
sites=$(cd "$2" && pwd)
rm -rf "$sites/previous" "$sites/next"

work=$(mktemp -d /tmp/rf-XXXXXX) # gpg's sockets need a short path
export GNUPGHOME=$work/gnupg
trap 'gpgconf --kill gpg-agent; rm -rf "$work"' EXIT
mkdir -m 700 "$GNUPGHOME"
gpg --batch --passphrase '' --quick-generate-key releases@example.org rsa4096 sign never

# release NAME [VARIABLE=VALUE] builds the clone's commit. Compressors would need apt sources for each architecture.
release() {
  make release KEY=releases@example.org URL=http://packages.example.org COMPRESSORS=no "${@:2}"
  mv dist "$sites/$1"
}

git clone --quiet "$checkout" "$work/source"
cd "$work/source"
head=$(git rev-parse HEAD)
git checkout --quiet "$previous"
release previous

git checkout --quiet "$head"
if [ "$(sh packaging/version.sh --release)" != "$(cat VERSION)" ]; then # HEAD has no number yet
  number=$(awk -F. '{ print $1 "." $2 + 1 ".0" }' VERSION)
  echo "$number" >VERSION
  sed -i "s/^## Unreleased/## $number/" CHANGELOG.md
  git -c user.name=trial -c user.email=trial@example.invalid commit --quiet --all --message "Version $number"
fi
release next PUBLISHED="$sites/previous"
