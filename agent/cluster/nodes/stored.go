package nodes

// FileLearnt is the name that agents up to 0.2.0 have for FileLastPoll. It is read after an update, and never changed, because
// the machine may return to such an agent.
const FileLearnt = "learnt.json"
