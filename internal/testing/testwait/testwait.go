// Package testwait has the limit of all waits in tests. A package whose tests import it has real timers, so the
// Makefile runs that package after all compiling and computing is done. The product must never import this package.
package testwait

import "time"

// Patience bounds every wait for something that must happen. It only ends a test that would hang, and is far
// above what a busy machine needs. If the test is about how soon something happens, use testing/synctest.
const Patience = 2 * time.Minute
