// Package e2e has the tests of the built binary: real processes, driven as an operator drives
// them. Each directory has one subject, and all use package harness. The tests see files, exit codes,
// logs and the API. They import the product's packages to prepare or read its data, or to run it on a simulated clock.
package e2e
