// Package e2e has the tests of the built binary: real processes, driven as an operator drives
// them. Each directory has one subject, and all use package harness. The tests contain no product
// code, and must never reach into the product's internals: they see files, exit codes, logs and the API.
package e2e
