// Package poll polls the nodes: it reports the agent's results and the machine's state, stores the
// commands and settings from the answers, and then sends the log. It must never trust an answer
// beyond what the identity package allows, and never carry out a command itself.
package poll
