package api

// AgentSummary counts the agents that a selector picks.
type AgentSummary struct {
	Agents int `json:"agents"`
	// Online is the number of agents that polled within the last three intervals of
	// an idle agent, plus a margin.
	Online  int           `json:"online"`
	Regions []AgentCounts `json:"regions"`
	// Conditions has the machines by their conditions, the most urgent first. It includes the revoked ones, which Agents does not.
	Conditions []ConditionGroup `json:"conditions,omitempty"`
}

// AgentCounts counts the agents of one region.
type AgentCounts struct {
	Region     string           `json:"region"`
	Agents     int              `json:"agents"`
	Online     int              `json:"online"`               // how many of the agents are online
	Activities map[Activity]int `json:"activities,omitempty"` // of the online agents
}
