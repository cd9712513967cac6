// Package simulation tests the rules of rollouts in a simulated fleet: with the scenarios in testdata, and with
// scenarios that a seed draws. testdata/README.md describes their language.
//
// Its checks must never take RedFlag's word for what has happened on a machine. They read the machine's own
// record, and compare it with what the operator has typed and was told.
package simulation
