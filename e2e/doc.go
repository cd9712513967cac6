// Package e2e has the tests of the built binary: real processes, driven as an operator drives
// them. Each directory has one subject, and all use package harness. The tests own no code of the
// product, and must never reach into its internals: they see files, exit codes, logs and the API.
package e2e
