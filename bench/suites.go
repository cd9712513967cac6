package main

import (
	"fmt"
	"slices"
)

// suite is one benchmark: its command, and the names of its rows in order.
type suite struct {
	id, title, about, command string
	rows                      []string
	// partOf names the suite whose command measures this one too.
	partOf string
	// method follows the figures.
	method string
	grid   grid
	// needs has programs that are named like their Debian packages.
	needs []string
}

func find(id string) (suite, bool) {
	for _, s := range suites {
		if s.id == id {
			return s, true
		}
	}
	return suite{}, false
}

// goTest returns the command for the tests of a package whose names match.
func goTest(pkg, names string) string {
	return "go test -tags benchmark -vet=off -count=1 -v -timeout 120m -run '^(" + names + ")$' " + pkg
}

var suites = []suite{
	month, kiosk, pairs, programs, rebuilds, links, patchDay, imageUpdate, idleUsage, fastLink,
	{
		id: "sites", title: "Sites: several machines behind one router",
		about: "A payload of 32 MiB for shops, ships or branch offices with several machines, from a node\n" +
			"outside. Each site has a router with NAT, and one link of 8 Mbit/s down and 2 up. The bound is\n" +
			"the time that one copy takes over that link, 33.6 s. Copies count whole packets: headers alone\n" +
			"add 4 %. 3 × 4 machines are three sites with four each.",
		command: "make bench-swarm ARGS=\"-sites 3x4,6x3,1x8\"",
		rows: slices.Concat(
			siteRows(3, 4), siteRows(6, 3), siteRows(1, 8),
		),
	},
	{
		id: "swarm", title: "Swarm compared with the physical limit",
		about: "Agents run in network namespaces with shaped links. On mixed links half of them have a\n" +
			"quarter of the uplink. The bound is the shortest time that the links allow (Kumar and Ross,\n" +
			"2006), if the node sends no more copies than the setting node.seed_ratio allows; headers\n" +
			"alone add 5 %.",
		command: "make bench-swarm ARGS=\"-links even -runs 1\" && \\\n" +
			"    make bench-swarm ARGS=\"-links mixed -runs 1 -http=false\" && \\\n" +
			"    make bench-swarm ARGS=\"-links mixed -copies 0 -runs 1 -http=false\"",
		rows: slices.Concat(
			caseRows("16 agents, 64 MiB, even links, 1.3 copies from the node", true),
			caseRows("16 agents, 64 MiB, mixed links, 1.3 copies from the node", false),
			caseRows("16 agents, 64 MiB, mixed links, without a limit for the node", false),
		),
	},
	{
		id: "sim", title: "Simulation of a swarm that is too large for one machine",
		about: "10,000 agents in 20 regions, with uplinks from 0.75 to 48 Mbit/s. A tenth of the agents is\n" +
			"offline once. The simulation uses the tracker and the piece selection of the product. make\n" +
			"sim-check compares it with real swarms in network namespaces.",
		command: `make sim ARGS="-agents 10000"`,
		rows: []string{
			"makespan / bound, 10000 agents, 20 regions, slowest region", "the same, without agents that went down",
			"WAN copies into the region with the most", "node upload / payload, at most", "announces in the busiest second of a node",
		},
	},
	{
		id: "wan", title: "Copies of a payload over a region's WAN",
		about: "Three regions with three agents each, behind links of 20 Mbit/s. The payload is published in\n" +
			"one of them.",
		command: "REDFLAG_TESTS=release " + goTest("./e2e/network", "TestOneCopyCrossesTheWAN"),
		rows: []string{
			"copies into the region with the most", "copies, its node killed while it fetches", "copies into the third region meanwhile",
			"copies, its node killed when it has the whole", "copies, its node lost when it has the whole",
		},
	},
	{
		id: "packages", title: "Packages of the operating system behind one link",
		about: "Eight machines fetch the same 25 packages with apt at the same time, from a source behind\n" +
			"a link of 20 Mbit/s. apt-cacher-ng runs on a host of its own in the region.",
		command: goTest("./e2e/packages", "TestPackagesBehindOneLink"),
		needs:   []string{"apt-cacher-ng"},
		rows: []string{
			"through the mesh: time", "through the mesh: copies over the WAN", "by apt-cacher-ng: time", "by apt-cacher-ng: copies over the WAN",
			"each machine by itself: time", "each machine by itself: copies over the WAN", "time through the mesh against apt-cacher-ng",
		},
	},
	{
		id: "images", title: "A container image behind one link",
		about: "Eight machines pull the same image of 20 MB with skopeo at the same time, from a registry\n" +
			"behind a link of 20 Mbit/s. The cache is a docker-registry in the region. Peer-to-peer\n" +
			"mirrors are not compared: Spegel, Kraken and Dragonfly need Kubernetes or several servers.",
		command: goTest("./e2e/images", "TestImagesBehindOneLink"),
		needs:   []string{"docker-registry", "skopeo"},
		rows: []string{
			"through the mesh: time", "through the mesh: copies over the WAN", "by a registry as cache: time", "by a registry as cache: copies over the WAN",
			"each machine from the registry: time", "each machine from the registry: copies over the WAN",
		},
	},
	{
		id: "caps", title: "Caps on the wire",
		about: "Bytes at the interface, headers included, over any 5 s: the lowest and the highest result\n" +
			"with caps of 1, 8 and 50 Mbit/s, for download and upload.",
		command: "REDFLAG_TESTS=release " + goTest("./ratelimit", "TestCapsHoldOnTheWire"),
		rows:    []string{"lowest share of the cap", "highest share of the cap"},
	},
	{
		id: "polls", title: "Cost of a poll",
		about: "10,000 light agents (examples/fleet) send 1,667 polls per second to a node on the same\n" +
			"machine, as many as 100,000 agents with an interval of one minute.",
		command: "REDFLAG_FLEET=polls " + goTest("./e2e/scale", "TestPollCost"),
		rows: []string{
			"processor time of the node, connection kept", "agents per core at 60 s, connection kept",
			"processor time of the node, a connection for each poll", "agents per core at 60 s, a connection for each poll",
		},
	},
	{
		id: "fleet", title: "A rollout to 100,000 agents on one node",
		about: "Each agent has a key and a TLS session of its own, and polls every 60 s on average, so the last\n" +
			"one hears of a rollout after 90 s. Node and agents share one machine. Response times start when a\n" +
			"poll is due. The simulated agents download nothing and send no log lines.",
		command: "REDFLAG_FLEET=100000 " + goTest("./e2e/scale", "TestFleet"),
		rows:    fleetRows,
	},
	confined, operatorSide, overview, openOverview,
	{
		id: "herds", title: "Herds",
		about: "20,000 agents poll one node with the default settings. First the node is killed and started\n" +
			"again, then all agents restart in the same moment. Errors count from when the node listens.",
		command: "REDFLAG_FLEET=herds " + goTest("./e2e/scale", "TestHerds"),
		rows:    slices.Concat(herdRows("node restarts"), herdRows("agents restart")),
	},
	{
		id: "snapshot", title: "A new node behind a thin link",
		about:   "A node behind a link of 2 Mbit/s joins three others that have 100,000 agents.",
		command: "REDFLAG_FLEET=snapshot " + goTest("./e2e/scale", "TestSnapshotCrossesThinLink"),
		rows:    []string{"time until it has the state", "received", "elections"},
	},
	{
		id: "consensus", title: "The replicated queue",
		about: "Three nodes with fsync. For comparison, plain hashicorp/raft with the same store and state\n" +
			"machine gets the same entries that the queue created.",
		command: `make bench-consensus`,
		rows: []string{
			"raw Raft", "the queue, each report answered", "ratio to raw Raft fed the same batches", "time to an answer, p99",
			"100,000 polls answered, each lease committed", "longest apply stall", "state per agent, in the snapshot", "snapshot restored",
		},
	},
	{
		id: "failover", title: "Failover",
		about:   "The leader's process is killed under load, twenty times.",
		command: "REDFLAG_TESTS=release " + goTest("./consensus", "TestFailover"),
		rows:    []string{"writes acknowledged meanwhile, each found again", "time to the next committed write, in election timeouts, median", "the same, at most"},
	},
	{
		id: "memory", title: "Memory",
		about: "Resident memory of real processes. The idle figures are taken just after an install, when the agent has returned " +
			"its unused memory to the system. Between garbage collections it can use several MiB more.",
		command: "REDFLAG_TESTS=release " + goTest("./e2e/scale", "TestPayloadMemory|TestIdleFootprint"),
		rows:    []string{"agent that fetches 1024 MiB, peak", "node that serves it, peak", "idle node, without its binary", "idle agent, without its binary"},
	},
	{
		id: "binary", title: "Binary", about: "The node, the agent, the operator's tool and the dashboard in one static file.",
		command: `go run ./bench size bin/redflag`,
		rows:    []string{"size"},
	},
}

// caseRows returns the rows that make bench-swarm leaves for a case.
func caseRows(name string, http bool) []string {
	rows := []string{"makespan / bound, " + name, "copies that the node sent", "received more than once"}
	if http {
		rows = append(rows, "one HTTP server instead: makespan / bound")
	}
	return rows
}

// siteRows returns the rows that make bench-swarm writes for a number of sites and of machines per site.
func siteRows(sites, machines int) []string {
	return []string{
		fmt.Sprintf("time / bound, %d × %d machines", sites, machines), "copies down the link of a site", "copies up",
		"one HTTP server instead: time / bound", "one HTTP server instead: copies down",
	}
}

var fleetRows = []string{
	"enrolments per second", "idle polls in a minute", "errors and refusals", "polls that took over 250 ms",
	"poll, worst second, p99", "processor time of an idle poll", "rollout to all of them", "errors during the rollout", "polls during the rollout that took over 250 ms",
	"slowest poll during the rollout", "handshakes for a command", "processor time of the rollout for each agent, with all polls", "node, most memory",
}

// herdRows returns the rows that make fleet writes for one herd.
func herdRows(name string) []string {
	return []string{name + ": time until all have polled", "polls in the busiest second", "poll, worst second, p99", "full handshakes", "errors and refusals"}
}
