#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
#
# Makes a folder with another Debian in it, whose tshark the tests can call through chroot:
#
#     tests/wireshark/get_tshark.sh trixie FOLDER     Wireshark 4.4
#     tests/wireshark/get_tshark.sh sid FOLDER        Wireshark 4.6, and the interpreter of Lua 5.5
#
# What the dissector in C is built with comes along, and so do packages that are named after FOLDER. Does nothing where
# the folder is complete already. Must be root; needs debootstrap. Print the line that it ends with into the environment,
# and `pytest tests/wireshark` tests that tshark as well.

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

# The folder's apt uses the same mirror as this machine's, so it judges the dates of that mirror's lists the same way.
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
    # debootstrap makes only the base, because it does not resolve the virtual packages that Wireshark depends on.
    # `-f install` completes what an interrupted run left. What counts in the end is whether the programs run.
    {
        [ -x "$folder/usr/bin/apt-get" ] ||
            debootstrap --variant=minbase "$suite" "$folder" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} || true
        # shellcheck disable=SC2086
        apt_get update && apt_get -f install && apt_get -o Dpkg::Options::=--force-unsafe-io install $packages || true
    } >"$log" 2>&1
    rm -rf "$folder"/var/cache/apt/archives/*.deb "$folder"/var/lib/apt/lists/* "$folder"/usr/share/doc
    if ! is_complete; then
        tail -n 20 "$log" >&2
        echo "$folder lacks some of: $packages; see $log" >&2
        exit 1
    fi
fi
grep '^TShark' "$folder/version.out" >&2
echo "CHITCHAT_TSHARK_FOLDERS=$(cd "$folder" && pwd)"
