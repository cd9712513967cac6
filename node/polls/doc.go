// Package polls answers the polls of agents: it takes their reports, sends their commands, and
// decides when they poll next. It must never acknowledge a report or send a command before the change
// is committed, and never contact an agent. A node that is cut off answers without either.
package polls
