#!/usr/bin/env bash
# Gives the Go module the path under which it is published: module-path.sh HOST/OWNER/NAME.
# `make module-path` calls it.
set -euo pipefail
cd "$(dirname "$0")/.."
new=${1:-}
if ! [[ $new =~ ^[a-z0-9-]+(\.[a-z0-9-]+)+(/[A-Za-z0-9._-]+)+$ ]]; then
  echo "Name the path that go get will fetch: make module-path MODULE=example.org/owner/redflag" >&2
  exit 2
fi
if [ -n "$(git status --porcelain)" ]; then
  echo "This changes most files: commit your changes first." >&2
  exit 1
fi
old=$(go list -m)
old=${old//./\\.}

# edit EXPRESSION PATHSPEC applies sed to the files that name the module.
edit() { git grep -lz "$old" -- "$2" | xargs -0 sed -E -i "$1"; }

go mod edit -module "$new"
# In the product only imports change: other text may be stored or signed.
edit "/^import \(/,/^\)/s#\"$old/#\"$new/#; /^import [^(]/s#\"$old/#\"$new/#" '*.go'
edit "s#\"$old/#\"$new/#g" '*_test.go'
edit "s#(pkg: |module-path: |local-prefixes: \[)$old#\1$new#" .golangci.yml
git diff -z --name-only -- '*.go' | xargs -0 -r "$(go env GOROOT)/bin/gofmt" -w
echo "The module is $new now. Run make test, commit, and push to that address."
