#cloud-config
# Enrols a machine at its first boot. Replace the last line with the command that this prints:
#
#   redflag token create --seats 10 --allow-reboot --no-auto-updates
#
# Indent each of its lines by four spaces, also END. Its output goes to /var/log/cloud-init-output.log.
# Programs on a machine can often read its user data, so give the token no more seats and time than you need.
packages:
  - curl
runcmd:
  - |
    PASTE THE COMMAND HERE
