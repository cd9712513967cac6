//go:build !unix

package apt

import "time"

func statusChanged(string) time.Time { return time.Time{} }
