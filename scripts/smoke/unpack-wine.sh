#!/bin/sh
# Unpacks Wine 10 from Debian 13 into the folder $1, because Node 26 does not start under Debian 12's Wine 8.
# It needs apt and Debian's keyring, but not root, and it changes nothing outside that folder.
set -eu

root=$1
libraries=$root/usr/lib/x86_64-linux-gnu
loader=$libraries/ld-linux-x86-64.so.2

rm -rf "$root"
mkdir -p "$root/apt/lists/partial"
cd "$root/apt"
echo 'deb [arch=amd64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main' >sources.list
apt_get() {
  apt-get -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/lists" \
    -o Dir::State::Status=/dev/null -o Dir::Cache="$PWD" -o APT::Sandbox::User="$(id -un)" "$@"
}
apt_get update
# Wine's other dependencies are for graphics, sound and devices.
apt_get download wine wine64 libwine libz-mingw-w64 libc6 libgcc-s1 libstdc++6 libunwind8 liblzma5 patchelf
for package in *.deb; do dpkg-deb -x "$package" "$root"; done
cd "$root"
rm -r apt

# The programs need the C library of their own release.
for program in wine64 wineserver64; do
  "$loader" --library-path "$libraries" usr/bin/patchelf --set-interpreter "$loader" --force-rpath --set-rpath "$libraries" "usr/lib/wine/$program"
done
# Replace a script that has absolute paths, and let the server find its code pages.
ln -sf wineserver64 usr/lib/wine/wineserver
ln -s . usr/share/wine/wine
# As the package's own installation does, copy zlib and mark it as a part of Wine.
zlib=$libraries/wine/x86_64-windows/zlib1.dll
cp usr/x86_64-w64-mingw32/lib/zlib1.dll "$zlib"
printf 'Wine builtin DLL' | dd of="$zlib" bs=32 seek=2 conv=notrunc,sync status=none
