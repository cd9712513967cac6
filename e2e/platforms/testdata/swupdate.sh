# A device with SWUpdate, see uboot.sh. It runs the daemon if /device/daemon exists.
. /uboot.sh

other() { fw_printenv -n slot | tr AB BA; }

selection() {
	cat <<-EOF
		copy$1: {
			images: ({ filename = "system.img"; device = "/device/$1"; type = "raw"; sha256 = "$(sha256sum <system.img | cut -c-64)"; });
			bootenv: ({ name = "slot"; value = "$1"; }, { name = "upgrade_available"; value = "1"; });
		};
	EOF
}

case $1 in
setup)
	setup_device slot=A bootcount=0
	echo "gateway 1.0" >/etc/hwrevision
	echo 'globals: { bootloader = "uboot"; public-key-file = "/device/cert.pem"; };' >/etc/swupdate.cfg
	;;
pack)
	make_system "$2"
	echo "software = { version = \"1\"; hardware-compatibility: [\"1.0\"]; stable = { $(selection A) $(selection B) }; };" >sw-description
	openssl cms -sign -in sw-description -out sw-description.sig -signer /device/cert.pem -inkey /device/key.pem -outform DER -nosmimecap -binary
	printf '%s\n' sw-description sw-description.sig system.img | cpio -o -H crc >"$3"
	;;
boot)
	for _ in 1 2 3 4; do
		[ "$(fw_printenv -n upgrade_available)" != 1 ] || fw_setenv bootcount $(($(fw_printenv -n bootcount) + 1))
		if [ "$(fw_printenv -n bootcount)" -gt 3 ]; then # altbootcmd
			fw_setenv slot "$(other)"
			fw_setenv bootcount 0
		fi
		slot=$(fw_printenv -n slot)
		start_kernel "$slot" "root=PARTLABEL=$slot" || continue
		if [ -e daemon ]; then
			mkdir /run/update # not the TMPDIR of the agent
			TMPDIR=/run/update swupdate -f /etc/swupdate.cfg -e "stable,copy$(other)" &
			until [ -S /run/update/sockinstctrl ]; do sleep 0.1; done
		fi
		exit
	done
	exit 1
	;;
confirmed)
	[ "$(fw_printenv -n slot)" = "$(readlink running)" ]
	! fw_printenv | grep -E '^(ustate|upgrade_available|bootcount)=[1-9]'
	;;
esac
