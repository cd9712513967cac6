package waits

// MayNotChange is in the failure of each agent that lacks the permission to install packages.
const MayNotChange = "the service of the agent may not change the system"

// AllowPatching says how such an agent gets the permission.
const AllowPatching = "on the machine, repeat the enrolment command with --system; redflag token create --allow-reboot prints one"
