package packaging

import (
	_ "embed" // for agentExample
	"fmt"
	"strconv"
	"strings"
)

//go:embed agent.yaml.example
var agentExample string

// AgentConfig returns the commented configuration file of an agent, with its region and nodes.
func AgentConfig(region string, nodes []string) string {
	quoted := make([]string, len(nodes))
	for i, node := range nodes {
		quoted[i] = strconv.Quote(node)
	}
	return strings.NewReplacer(
		"#region: eu-west", fmt.Sprintf("region: %q", region),
		"#node: [eu1.example.org:7420]", "node: ["+strings.Join(quoted, ", ")+"]",
	).Replace(agentExample)
}
