// Package soak tests a mesh under load and faults: see docs/testing.md.
package soak
