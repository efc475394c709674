#!/bin/sh
# guest-disk.sh ROOT KERNEL OUT: writes into OUT what a guest boots from: disk, vmlinuz, initrd, and the key of root's ssh.
# ROOT is a Debian folder with systemd, KERNEL one with the files of a kernel package. To be started in a mount namespace of its own.
set -eu
out=$3 scratch=$3/scratch
mkdir "$scratch"
mount --make-rprivate /
mount -t tmpfs tmpfs "$scratch"
root=$scratch/root initrd=$scratch/initrd
mkdir "$scratch/upper" "$scratch/work" "$root" "$initrd" "$initrd/dev" "$initrd/new"
mount -t overlay -o "lowerdir=$1,upperdir=$scratch/upper,workdir=$scratch/work" overlay "$root"

# The kernel. There is no boot loader, and the initrd only loads the modules of the root file system.
cp "$2"/boot/vmlinuz-* "$out/vmlinuz"
cp "$2"/boot/config-* "$root/boot/"
modules=$2/usr/lib/modules
[ -d "$modules" ] || modules=$2/lib/modules
version=$(ls "$modules")
mkdir -p "$root/usr/lib/modules"
cp -a "$modules/$version" "$root/usr/lib/modules/"
chroot "$root" depmod "$version"
cp "$(command -v busybox)" "$initrd/busybox"
printf '#!/busybox sh\n/busybox mount -t devtmpfs dev /dev\n' >"$initrd/init"
for module in $(chroot "$root" modprobe -S "$version" -a --show-depends virtio_pci virtio_blk crc32c_generic ext4 |
  awk '$1 == "insmod" && !/intel/ && !seen[$2]++ {print $2}'); do
  name=$(basename "$module" .xz)
  case $module in *.xz) busybox xzcat "$root$module" ;; *) cat "$root$module" ;; esac >"$initrd/$name"
  echo "/busybox insmod /$name" >>"$initrd/init"
done
printf '/busybox mount -t ext4 /dev/vda /new\nexec /busybox switch_root /new /sbin/init\n' >>"$initrd/init"
chmod +x "$initrd/init"
(cd "$initrd" && find . | busybox cpio -o -H newc) >"$out/initrd"

# Commands come by ssh over a serial port, so they work while the guest's network does not. serial.py is the other end.
ssh-keygen -q -t ed25519 -N '' -C guest -f "$out/key"
install -D -m 600 "$out/key.pub" "$root/root/.ssh/authorized_keys"
cat >"$root/usr/local/sbin/control" <<'END'
#!/bin/sh
exec <>/dev/virtio-ports/control >&0
echo # blocks until the host is connected
while read -r line; do
  printf '%s\n' "$line"
  [ "$line" != sshd ] || exec /usr/sbin/sshd -i -o UsePAM=no -o MaxSessions=200 -o LoginGraceTime=0
done
END
chmod +x "$root/usr/local/sbin/control"
cat >"$root/etc/systemd/system/control.service" <<'END'
[Unit]
BindsTo=dev-virtio\x2dports-control.device
After=dev-virtio\x2dports-control.device
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/local/sbin/control
RuntimeDirectory=sshd
RuntimeDirectoryPreserve=yes
Restart=always
[Install]
WantedBy=multi-user.target
END

chroot "$root" systemctl -q enable control systemd-networkd
chroot "$root" systemctl -q disable ssh getty@tty1 NetworkManager systemd-networkd-wait-online systemd-resolved firewalld ufw ipvsadm
chroot "$root" systemctl -q mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer serial-getty@ttyS0 getty-static modprobe@drm
mkdir -p "$root/etc/systemd/system-generators"
ln -s /dev/null "$root/etc/systemd/system-generators/systemd-ssh-generator"
# AppArmor's profiles of a hundred programs that are not installed would be compiled at the first boot.
for profile in "$root"/etc/apparmor.d/*; do
  [ -d "$profile" ] || [ -e "$root/usr/sbin/${profile##*/}" ] || [ -e "$root/usr/bin/${profile##*/}" ] || rm "$profile"
done
rm -f "$root/etc/resolv.conf" "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
: >"$root/etc/resolv.conf"
: >"$root/etc/machine-id" # each guest makes its own: udev derives MACs from it
echo '/dev/vda / ext4 defaults 0 0' >"$root/etc/fstab"
mke2fs -q -t ext4 -d "$root" "$out/disk" 12G
