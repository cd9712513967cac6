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

var overview = suite{
	id: "overview", title: "The dashboard's Overview of 10,000 machines",
	about: `The fleet is the larger one of the section before, in 500 sites, with the default poll interval. A policy's rollout is with
its canaries, and all other machines wait for it. Chromium, the fleet and the node share one machine.`,
	method: `A figure is the time from a reload to a frame with all answers, in five loads by a browser that is signed in and has
the scripts in its cache. Each follows a pause in which the node forgets its last answers. For an empty tab, Chromium also starts a process.`,
	command: "REDFLAG_FLEET=overview " + goTest("./e2e/scale", "TestOverviewOfALargeFleet"),
	rows:    []string{"the Overview is drawn, median", "the Overview is drawn, slowest", "the same in an empty tab, once"},
}

var openOverview = suite{
	id: "open-tab", title: "What an open Overview costs the node",
	about: `The fleet and the rollout are those of the section before. The machines poll only once an hour, because the cost of
their polls would vary by more than that of the page.`,
	method: `The figure is the node's processor time in three minutes with the page open, minus that of the time before. At this size
the page asks for events and health every 15 s, for the machines every 90 s, and for the trend every three minutes.`,
	command: "REDFLAG_FLEET=overview " + goTest("./e2e/scale", "TestOpenOverview"),
	rows:    []string{"node without a tab, of a core", "an open tab adds, of a core"},
}
