//go:build linux

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// kind says how the files of a pair reach a machine.
type kind string

const (
	packages kind = "packages" // rebuilt from the installed files
	payload  kind = "payload"  // published by the operator
	program  kind = "program"  // a single file, which other tools can take too
)

// pair is one or more files in two versions.
type pair struct {
	// id is also the folder that fetch.sh writes.
	id, name string
	kind     kind
	// goal is for the size of the delta, against that of 1.0.0.
	goal string
	// debian13 says that the node and the machine have the compressors of that release.
	debian13 bool
	// minutes is a guess, with which the longest pairs start first.
	minutes int
}

var pairs = []pair{
	{id: "server", name: "a server's packages", kind: packages, goal: "≤ 0.5", minutes: 3},
	{id: "arm64", name: "packages for arm64", kind: packages, minutes: 1},
	{id: "chromium", name: "chromium", kind: packages, goal: "≤ 0.3", debian13: true, minutes: 11},
	{id: "chromium-common", name: "chromium-common", kind: packages, debian13: true, minutes: 3},
	{id: "kernel12", name: "Debian 12's kernel", kind: packages, goal: "≤ 0.45", minutes: 7},
	{id: "kernel12-distant", name: "the same, four weeks or more apart", kind: packages, minutes: 7},
	{id: "kernel13", name: "Debian 13's kernel", kind: packages, goal: "≤ 0.3", debian13: true, minutes: 10},
	{id: "redflag", name: "redflag 0.4.0 to 1.0.0", kind: payload, goal: "≤ 0.55", minutes: 1},
	{id: "libcrypto", name: "libcrypto", kind: program},
	{id: "libcrypto-arm64", name: "libcrypto for arm64", kind: program},
	{id: "libsystemd", name: "libsystemd-shared", kind: program},
	{id: "git", name: "git", kind: program},
}

// choose returns the pairs for a list of IDs. The empty list stands for all.
func choose(list string) (chosen []pair, err error) {
	if list == "" {
		return slices.Clone(pairs), nil
	}
	var ids []string
	for _, p := range pairs {
		ids = append(ids, p.id)
	}
	for id := range strings.SplitSeq(list, ",") {
		i := slices.Index(ids, id)
		if i < 0 {
			return nil, fmt.Errorf("there is no pair %q; choose among %s", id, strings.Join(ids, ","))
		}
		chosen = append(chosen, pairs[i])
	}
	return chosen, nil
}

// file has the paths of two versions.
type file struct{ old, fresh string }

// releases are 0.4.0 and 1.0.0, which make bench-pairs builds.
var releases = file{"bin/releases/redflag-b90709c", "bin/releases/redflag-df8abc3d"}

func (p pair) files(dir string) (all []file, err error) {
	if p.kind == payload {
		return []file{releases}, nil
	}
	dir = filepath.Join(dir, p.id)
	old, _ := filepath.Glob(filepath.Join(dir, "old", "*")) // without files, the error below follows
	fresh, _ := filepath.Glob(filepath.Join(dir, "new", "*"))
	if len(old) == 0 || len(old) != len(fresh) {
		return nil, fmt.Errorf("%s is missing or incomplete; delete it, and run this again", dir)
	}
	for i := range old {
		all = append(all, file{old[i], fresh[i]})
	}
	return all, nil
}

// versionsOf names the versions of all files.
func versionsOf(all []file) string {
	var versions []string
	for _, f := range all {
		versions = append(versions, f.String())
	}
	return strings.Join(versions, ", ")
}

// String names both versions. Files from apt are called NAME_VERSION_ARCHITECTURE.
func (f file) String() string {
	fields := func(path string) []string {
		return strings.Split(strings.ReplaceAll(filepath.Base(path), "%3a", ":"), "_")
	}
	old, fresh := fields(f.old), fields(f.fresh)
	if len(old) < 2 || len(fresh) < 2 {
		return fmt.Sprintf("`%s` to `%s`", old[0], fresh[0])
	}
	return fmt.Sprintf("%s `%s` to `%s`", fresh[0], old[1], fresh[1])
}
