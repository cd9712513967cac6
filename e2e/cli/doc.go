// Package cli tests the command line: its help, its configuration files, and its answers to
// mistakes.
package cli
