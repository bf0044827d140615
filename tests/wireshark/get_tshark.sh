#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
#
# Installs another Debian release in a folder, so that the tests can run its tshark through chroot:
#
#     tests/wireshark/get_tshark.sh trixie FOLDER     Wireshark 4.4
#     tests/wireshark/get_tshark.sh sid FOLDER        Wireshark 4.6, and the interpreter of Lua 5.5
#
# It also installs what the C plugin needs to build, and any packages listed after FOLDER. It needs root and debootstrap,
# and does nothing if the folder is already complete. Export the variable that it prints at the end, and
# `pytest -m long tests/wireshark` will test that tshark too.

set -eu

if [ $# -lt 2 ]; then
    sed -n '4,11s/^# \{0,1\}//p' "$0"
    exit 2
fi
suite=$1
folder=$2
shift 2
packages="tshark gcc libc6-dev pkg-config libwireshark-dev libglib2.0-dev libzstd-dev $*"
[ "$suite" != sid ] || packages="$packages lua5.5"
log=$folder/debootstrap.out

is_complete() {
    # shellcheck disable=SC2086
    chroot "$folder" tshark --version >"$folder/version.out" 2>&1 && chroot "$folder" dpkg -s $packages >/dev/null 2>&1
}

# The apt in the folder uses this machine's mirror, so it needs this machine's setting for expired package lists.
apt_get() {
    valid_until=true
    eval "$(apt-config shell valid_until Acquire::Check-Valid-Until/b 2>/dev/null)"
    DEBIAN_FRONTEND=noninteractive chroot "$folder" apt-get -y --no-install-recommends \
        -o Acquire::Retries=3 -o "Acquire::Check-Valid-Until=$valid_until" "$@"
}

mkdir -p "$folder"
if ! is_complete; then
    if ! command -v debootstrap >/dev/null; then
        echo "debootstrap is missing: apt-get install debootstrap" >&2
        exit 1
    fi
    # debootstrap can't resolve the virtual packages that Wireshark depends on, so it only installs the base system.
    # `-f install` finishes an interrupted run. We ignore errors here, and check the result afterwards.
    {
        [ -x "$folder/usr/bin/apt-get" ] ||
            debootstrap --variant=minbase "$suite" "$folder" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} || true
        # shellcheck disable=SC2086
        apt_get update && apt_get -f install && apt_get -o Dpkg::Options::=--force-unsafe-io install $packages || true
    } >"$log" 2>&1
    rm -rf "$folder"/var/cache/apt/archives/*.deb "$folder"/var/lib/apt/lists/* "$folder"/usr/share/doc
    if ! is_complete; then
        tail -n 20 "$log" >&2
        echo "$folder is missing some of: $packages; see $log" >&2
        exit 1
    fi
fi
grep '^TShark' "$folder/version.out" >&2
echo "CHITCHAT_TSHARK_FOLDERS=$(cd "$folder" && pwd)"
