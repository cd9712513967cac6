//go:build !unix

package snapshots

func keepOwner(string, ...string) error { return nil }
