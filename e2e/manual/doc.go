// Package manual tests the README and the manual: it types their commands on machines that have the
// package from dist/, and fails for a command that does not succeed or that no reader types.
//
// A reader supplies what the prose asks for: machines, files, and the values of placeholders. It
// must never excuse a failure, and its machines must never reach a network but their own.
package manual
