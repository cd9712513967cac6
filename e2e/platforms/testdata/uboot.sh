# The common part of rauc.sh and swupdate.sh, which are devices with the slots A and B. They run in
# a guest, and take one of these commands:
#   setup            creates the slots, the keys and U-Boot's environment, all in files
#   pack TEXT FILE   makes a signed image whose system is TEXT
#   boot             does what U-Boot's script would do, and starts the system's services
#   confirmed        succeeds if the running slot is no longer on trial
# The link /device/running leads to the slot that has booted.
set -eu
mkdir -p /device
cd /device

# setup_device takes the variables of U-Boot's environment.
setup_device() {
	echo factory >A
	truncate -s 16K A B
	truncate -s 16K uboot.env
	echo "/device/uboot.env 0 0x4000" >/etc/fw_env.config
	printf '%s\n' "$@" >/etc/u-boot-initial-env
	fw_setenv serial 17
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=device -keyout key.pem -out cert.pem \
		-addext keyUsage=digitalSignature,keyCertSign -addext extendedKeyUsage=emailProtection
}

# start_kernel SLOT ARGUMENTS fails for a system that panics.
start_kernel() {
	! grep -q panic "$1" || return 1
	ln -sf "$1" running
	echo "console=ttyS0 $2 rootwait" >cmdline
	mount --bind cmdline /proc/cmdline
}

# make_system TEXT writes the image of a slot into an empty folder, and enters that.
make_system() {
	cd "$(mktemp -d)"
	{ echo "$1" && head -c 8K /dev/urandom; } >system.img
}
