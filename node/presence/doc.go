// Package presence knows which agents poll: it keeps the last poll of each agent at the node that
// answered the poll, and asks the other nodes for their polls. It must never contact an agent, and never
// decide what an agent does.
package presence
