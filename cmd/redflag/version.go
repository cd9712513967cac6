package main

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"strconv"
)

// version is set at link time.
var version = unknownVersion

const unknownVersion = "dev"

// ownVersion returns the version of this binary. go install sets none, but records the version of the module that it has downloaded.
func ownVersion() string {
	info, ok := debug.ReadBuildInfo()
	if version != unknownVersion || !ok || info.Main.Sum == "" {
		return version
	}
	return versionOfModule(info.Main.Version)
}

var (
	taggedModule = regexp.MustCompile(`^v(\d+\.\d+\.\d+)$`)
	// Go names a commit without a tag after the release that would follow the last tag.
	untaggedModule = regexp.MustCompile(`^v(\d+\.\d+)\.(\d+)-(?:0\.)?(\d{14})-([0-9a-f]{12})$`)
)

// versionOfModule writes Go's name for a version as packaging/version.sh does.
func versionOfModule(name string) string {
	if parts := taggedModule.FindStringSubmatch(name); parts != nil {
		return parts[1]
	}
	parts := untaggedModule.FindStringSubmatch(name)
	if parts == nil {
		return unknownVersion
	}
	next, _ := strconv.Atoi(parts[2]) // it has only digits
	return fmt.Sprintf("%s.%d.%s+g%s", parts[1], max(0, next-1), parts[3], parts[4])
}
