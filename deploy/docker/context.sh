#!/bin/sh
# Writes the image's build context: the binary, and the shared libraries and CA certificates that it loads on this machine.
set -eu
if [ $# -ne 2 ]; then
    echo "usage: $0 FERRYMQ_BINARY NEW_DIRECTORY" >&2
    exit 2
fi
binary=$(realpath -e "$1")
root=$2/rootfs
"$binary" --version
umask 022
mkdir "$2"
cp "$(dirname "$0")/Dockerfile" "$2"
install -D "$binary" "$root/usr/bin/ferrymq"
ldd "$binary" | sed -n 's|^[^/]*\(/.*\) (0x.*|\1|p' | while read -r library; do
    install -D "$library" "$root$library"
done
bundle=/etc/ssl/certs/ca-certificates.crt
if [ -f "$bundle" ]; then
    install -D -m 644 "$bundle" "$root$bundle"
fi
install -d "$root/etc/ferrymq"
install -d -m 1777 "$root/tmp"
install -d -m 770 "$2/state/ferrymq"
echo 'ferrymq:x:10001:0::/var/lib/ferrymq:/sbin/nologin' >"$root/etc/passwd"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
