package main

var fastLinkGrid = grid{
	columns: []string{"one agent", "four agents"},
	lines:   []string{"time until installed", "time of curl", "time against curl", "copies that an agent writes", "copies that an agent holds"},
}

var fastLink = suite{
	id: "fast-link", title: "A large file on a link without a limit",
	about: `A payload of 1 GiB that cannot be compressed, with the node and the agents on one machine. Beside each agent, one curl
downloads the same file from nginx over TLS, computes its SHA-256, and syncs it to the disk.`,
	method: `- Times and ratios are the median of three rounds, each with a new cluster. Copies are the most of any agent in any round.
- **The time until installed** is that of rollout create --wave 100% --per-site 0 --watch, with agents that poll every second.
- **The small disk** is a tmpfs, and the agent has --keep-versions 1. The images are plain files of 256 MiB, which the agent stores
  as it does those of [A/B devices](operations/devices.md).
- **The memory** is the limit of the agent's control group, and includes the kernel's cache of its files.`,
	command: "REDFLAG_TESTS=release " + goTest("./e2e/scale", "TestFastLink|TestSmallDeviceInstallsALargeImage|TestRoomForThreeImages"),
	needs:   []string{"nginx", "curl", "openssl"},
	grid:    fastLinkGrid,
	rows: append(fastLinkGrid.rows(), "time of publish", "time of publish against one curl",
		"image that is installed with 256 MB of memory", "disk on which four images in a row are installed"),
}
