#!/bin/sh
# Writes a tarball and a Debian package of a ferrymq binary. `cargo xtask dist` calls it with a release build.
set -eu
if [ $# -ne 2 ]; then
    echo "usage: $0 FERRYMQ_BINARY OUTPUT_DIRECTORY" >&2
    exit 2
fi
for tool in strip dpkg-deb dpkg-shlibdeps; do
    if ! command -v $tool >/dev/null; then
        echo "$0: $tool is missing; install the packages binutils and dpkg-dev" >&2
        exit 1
    fi
done
binary=$(realpath -e "$1")
if ldd "$binary" | grep -q librocksdb; then
    echo "$0: $binary loads a shared RocksDB, but packages link it statically; build without ROCKSDB_LIB_DIR" >&2
    exit 1
fi
if grep -qF FERRYMQ_CRASH_AT "$binary"; then
    echo "$0: $binary has crash points; build it with 'cargo xtask dist'" >&2
    exit 1
fi
umask 022
mkdir -p "$2"
out=$(realpath "$2")
source=$(realpath "$(dirname "$0")/../..")
version=$("$binary" --version | cut -d' ' -f2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# The tarball has the layout of /usr/local.
name=ferrymq-$version-$(uname -m)-linux
share=$name/share
mkdir -p "$name/bin" "$share/man/man1" "$share/doc/ferrymq" \
    "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
# The symbol table stays, for backtraces and profiles.
strip --strip-debug -o "$name/bin/ferrymq" "$binary"
install -D -m 644 -t "$name/lib/systemd/system" "$source/deploy/systemd/ferrymq.service"
"$binary" man "$share/man/man1" >/dev/null
gzip -9n "$share"/man/man1/*.1
"$binary" completion bash >"$share/bash-completion/completions/ferrymq"
"$binary" completion zsh >"$share/zsh/site-functions/_ferrymq"
"$binary" completion fish >"$share/fish/vendor_completions.d/ferrymq.fish"
"$source/deploy/packages/documents.sh" "$share/doc/ferrymq"
"$source/deploy/packages/book.sh" "$share/doc/ferrymq"
chmod -R u=rwX,go=rX "$name"
tar --owner=0 --group=0 --sort=name -czf "$out/$name.tar.gz" "$name"

root=debian/ferrymq
mkdir -p $root/DEBIAN $root/etc/ferrymq
mv "$name" $root/usr
mv $root/usr/share/zsh/site-functions $root/usr/share/zsh/vendor-completions
cp "$source/LICENSE" $root/usr/share/doc/ferrymq/copyright
for script in postinst prerm postrm; do
    install "$source/deploy/packages/debian/$script" $root/DEBIAN
done
# dpkg-shlibdeps expects the control file of a source package.
touch debian/control
libraries=$(dpkg-shlibdeps -O $root/usr/bin/ferrymq)
cat >$root/DEBIAN/control <<EOF
Package: ferrymq
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The FerryMQ project
Installed-Size: $(du -sk $root/usr | cut -f1)
Depends: ${libraries#*=}, passwd, procps
Section: net
Priority: optional
Description: cluster of queue managers in the IBM MQ tradition
 The FerryMQ node and its command line. Applications connect with gRPC over
 TLS; operators use MQSC or the web console.
EOF
(cd $root && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
dpkg-deb --root-owner-group -Zgzip -z6 --build $root "$out"
