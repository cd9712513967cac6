package protocol

// Floor is the level of the log of the last release. Nodes know no lower level, and the CLI changes no cluster below it.
const Floor = 13
