# A device with RAUC, see uboot.sh.
. /uboot.sh

case $1 in
setup)
	setup_device "BOOT_ORDER=A B" BOOT_A_LEFT=3 BOOT_B_LEFT=3
	mkdir -p /etc/rauc
	cat >/etc/rauc/system.conf <<-EOF
		[system]
		compatible=gateway
		bootloader=uboot
		data-directory=/device
		[keyring]
		path=/device/cert.pem
		[slot.rootfs.0]
		device=/device/A
		type=raw
		bootname=A
		[slot.rootfs.1]
		device=/device/B
		type=raw
		bootname=B
	EOF
	# RAUC mounts a bundle with a free loop device, which the kernel releases afterwards.
	mknod /dev/loop-control c 10 237
	for n in $(seq 0 63); do mknod "/dev/loop$n" b 7 "$n"; done
	;;
pack)
	make_system "$2"
	printf '[update]\ncompatible=gateway\n[bundle]\nformat=plain\n[image.rootfs]\nfilename=system.img\n' >manifest.raucm
	rauc bundle --cert /device/cert.pem --key /device/key.pem . "$3"
	;;
boot) # As in RAUC's contrib/uboot.sh, every boot uses up an attempt.
	for slot in $(fw_printenv -n BOOT_ORDER); do
		while left=$(fw_printenv -n "BOOT_${slot}_LEFT") && [ "$left" -gt 0 ]; do
			fw_setenv "BOOT_${slot}_LEFT" $((left - 1))
			start_kernel "$slot" "rauc.slot=$slot" || continue
			mkdir /run/dbus
			dbus-daemon --system
			rauc service &
			exit
		done
	done
	exit 1
	;;
confirmed)
	slot=$(readlink running)
	fw_printenv -n BOOT_ORDER | grep "^$slot"
	[ "$(fw_printenv -n "BOOT_${slot}_LEFT")" = 3 ]
	;;
esac
