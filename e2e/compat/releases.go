package compat

import (
	_ "embed"
	"strings"
)

// First is the oldest of Versions.
const First = "d6536bc"

// Newest is the newest of Versions. Programs that were written for it must keep working.
var Newest = strings.TrimSpace(lastRelease)

// lastRelease is a file, so that the Makefile and .ci/run can read it too.
//
//go:embed last-release.txt
var lastRelease string
