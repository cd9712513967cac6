//go:build !linux

package yield

import "errors"

// DefaultInterface returns an error on this system. The round trip alone then decides.
func DefaultInterface() (name string, all Bytes, err error) {
	return "", all, errors.New("this system's interface counters are not read")
}
