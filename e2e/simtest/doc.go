// Package simtest runs whole nodes and agents on the simulated clock of testing/synctest, over a network in
// memory whose links can be cut. Only the machines are fakes: their programs and package manager keep a record of
// what has changed, and when.
//
// It must never stand in for a part of RedFlag, and never start a program or open a socket of the operating system.
package simtest
