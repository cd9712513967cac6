package protocol

// Floor is the level of the log of the last release. Nodes know no lower level, and the CLI changes no cluster below it.
const Floor = 13

// HeaderLevel is the header in which a node states the level of the cluster's log, in each answer of the operators' API.
const HeaderLevel = "Redflag-Level"
