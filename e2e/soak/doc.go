// Package soak tests a mesh under load and faults: see docs/soak.md.
package soak
