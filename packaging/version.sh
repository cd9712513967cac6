#!/bin/sh
# Prints the version of this source. It needs no tag and no history.
#
#   1.0.0                                  with --release, which only make release passes, if the file VERSION and
#                                          the first section of CHANGELOG.md both have that number
#   1.0.0.20270105093000+g1a2b3c4d         a commit, with its time in UTC
#   1.0.0.20270105093000.1+g1a2b3c4d.dirty a commit with changes
#   1.0.0.1+unknown                        a source without git, unless git archive has made it
#
# dpkg, rpm and agents all sort a fourth number between 1.0.0 and 1.0.1. Agents ignore what follows the plus sign.
set -eu
cd "$(dirname "$0")/.."

release=$(tr -d '\r' <VERSION)
if ! echo "$release" | grep -qxE '[0-9]+\.[0-9]+\.[0-9]+'; then
  echo "The file VERSION must have three numbers, such as 1.2.3." >&2
  exit 1
fi

# git archive fills this in. A directory above the source may be the checkout of something else.
commit='$Format:%ct %h$'
changed=
if [ -e .git ] && head=$(git log -1 --no-show-signature --format='%ct %h' 2>/dev/null); then
  commit=$head
  changed=$(git --no-optional-locks status --porcelain --untracked-files=no)
fi

if [ "${1:-}" = --release ] && [ -z "$changed" ] && [ "$(awk '$1 == "##" { print $2; exit }' CHANGELOG.md)" = "$release" ]; then
  echo "$release"
  exit
fi
case $commit in
[0-9]*)
  seconds=${commit% *}
  time=$(date -u -d "@$seconds" +%Y%m%d%H%M%S 2>/dev/null || date -u -r "$seconds" +%Y%m%d%H%M%S) # GNU, or BSD
  echo "$release.$time${changed:+.1}+g${commit#* }${changed:+.dirty}"
  ;;
*) echo "$release.1+unknown" ;;
esac
