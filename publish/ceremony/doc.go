// Package ceremony carries out the operator's rare and delicate work with keys: a change of the
// signing keys, a new colleague, the removal of a stolen node, and the recovery of a lost
// admin. Each ceremony can be interrupted and repeated. It runs on the operator's machine, and
// must never send a private key anywhere, print anything, or ask a question itself.
//
// Only the CLI uses this package. Unlike the API of package publish, its API may change.
package ceremony
