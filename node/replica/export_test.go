package replica

// ReplayWait is the longest time for which AfterReplay holds a request.
const ReplayWait = replayWait
