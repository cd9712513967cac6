package main

var operatorGrid = grid{
	columns: []string{"1,000 machines", "10,000 machines", "ratio"},
	lines:   []string{"compliance just after a scan of all", "a preview's summary", "a policy's run", "status", "agents", "compliance", "the report"},
}

var operatorSide = suite{
	id: "operator", title: "The operator's commands on a large fleet",
	about: `Light agents (examples/fleet) in sites of 20 share one machine with their node and the CLI. Each has 600 packages in one
of 50 states, and lacks about 45 updates, two thirds of them security updates. A fifth of the machines is a month behind, and
the others have installed about 45 updates. The agents poll every 20 s and scan every hour meanwhile.`,
	method: `- A figure is the median of three runs of the command. Each run follows a pause in which the node forgets its last answer.
  The policy's run and the command just after the scan can be timed only once.
- **The preview** and **the policy's run** order no scan and no dry run, which would only wait for the machines' next polls.
  The run signs its set and creates a rollout, which is with its canaries during the remaining commands.
- **The report** is both files. The history has two scans of each machine, on one day. The repositories have 180 packages.`,
	command: "REDFLAG_FLEET=operator " + goTest("./e2e/scale", "TestOperatorSide"),
	grid:    operatorGrid,
	rows:    append(operatorGrid.rows(), "slowest poll meanwhile", "node, most memory"),
}
