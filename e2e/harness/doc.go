// Package harness starts nodes, agents and their surroundings for the tests in e2e: package
// sources, registries, networks, and machines that a test may damage. It skips a test whose tier
// or machine lacks what it needs, and must never leave a process or a mount behind.
package harness
