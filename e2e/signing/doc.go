// Package signing tests keys, delegations and bundles, and standard TUF clients.
package signing
