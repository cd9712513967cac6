// Package manual tests the README and the manual: it types their commands on machines that have the
// package from dist/. It fails if a command does not succeed, or if no simulated reader types it.
// Machines are containers, except in TestBooted, which holds a patch day with virtual machines.
//
// A reader supplies what the prose asks for: machines, files, and the values of placeholders. A reader
// must never excuse a failure, and its machines must never reach a network but their own.
package manual
