//go:build !unix

package transaction

import (
	"context"

	"redflag/api"
)

var errUnsupported = api.Failf(api.ErrorUnsupported, "this system has no package manager that RedFlag knows")

// Help is the helper process of other systems.
func Help(string) error { return errUnsupported }

// AwaitLock has nothing to wait for.
func AwaitLock(context.Context, string) error { return errUnsupported }

// Lock has nothing to lock.
func Lock(context.Context, string) (func(), error) { return nil, errUnsupported }

func start(string, bool) error { return errUnsupported }

func running(string) bool { return false }
