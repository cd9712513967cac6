// Package cli contains the code that all commands share: the connection and its credential, configuration
// files, arguments, flag values, IDs, output, errors and exit codes.
//
// It must never define a command that calls the cluster.
package cli
