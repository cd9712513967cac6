// Package attack contains only tests. They run a real agent against nodes that lie
// and check the outcome of each attack; docs/reference/checks.md refers to them. No other
// package may import it.
package attack
