// Package agents answers operators' questions about agents: what they reported, which versions they
// should have and lack, and how ready their machines are. It must never answer an agent.
package agents
