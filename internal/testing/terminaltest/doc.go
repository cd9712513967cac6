// Package terminaltest gives tests a pseudo-terminal to type at, on Linux.
//
// It must never use the terminal in which the tests run.
package terminaltest
