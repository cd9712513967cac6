#cloud-config
# Enrols a machine at its first boot. Replace the last line with the command that this prints:
#
#   redflag token create --seats 10 --allow-reboot --no-auto-updates
#
# Indent each of its lines by four spaces, also END. Its output goes to /var/log/cloud-init-output.log.
# Programs on a machine can often read its user data, so give the token no more seats and time than you need.
#
# The command stops working when the token expires (--ttl, a day by default) or has no seat left. Unless the image has
# the package, an upgrade of the nodes (see --release) or a new CA ends it too. The machine then keeps its own automatic
# updates, and RedFlag does not list it: only cloud-init status shows the error, if this is the last command.
packages:
  - curl
runcmd:
  - |
    PASTE THE COMMAND HERE
