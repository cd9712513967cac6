//go:build !unix

package slots

func isOwnSocket(string) bool { return false }
