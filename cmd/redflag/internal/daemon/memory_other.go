//go:build !linux

package daemon

func avoidHugePages() (restore func()) { return func() {} }

func splitStaticHugePages() {}

func splitHugePages() {}
