// Package install tests what installs do to a machine: files, scripts, packages, and the agent's
// own service.
package install
