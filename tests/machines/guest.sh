#!/usr/bin/env bash
# SPDX-License-Identifier: GPL-2.0-or-later
#
# Runs a command under the kernel of a Debian release, and exits with its exit code:
#
#     tests/machines/guest.sh bullseye COMMAND...     Linux 5.10
#     tests/machines/guest.sh bookworm COMMAND...     Linux 6.1
#
# The guest sees this machine's files, but can't change them. Its two virtio network cards are only connected to each
# other. It's emulated in software, so everything takes about twenty times as long.
# `.ci/run machines` installs what this needs. If your mirror has dropped a release, set DEBIAN_MIRROR to one that has it.

set -euo pipefail

if [ $# -lt 2 ]; then
    sed -n '4,11s/^# \{0,1\}//p' "$0"
    exit 2
fi
release=$1
shift
project=$(realpath "$(dirname "$0")/../..")
kernel=$project/build/kernels/$release

# This has its own package lists, and only unpacks the kernel, so that it changes nothing on this machine.
download_kernel() (
    rm -rf "$kernel"
    mkdir -p "$kernel/lists/partial"
    cd "$kernel"
    mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
    echo "deb [arch=amd64 signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $release main" >sources.list
    options=(-o "Dir::Etc::SourceList=$kernel/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::Cache=$kernel"
        -o "Dir::State::Lists=$kernel/lists" -o Dir::State::status=/dev/null -o APT::Sandbox::User=root)
    apt-get -qq "${options[@]}" update
    package=$(apt-cache "${options[@]}" depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image\)/\1/p')
    apt-get -qq "${options[@]}" download "$package"
    dpkg -x linux-image-*.deb .
    depmod -b . "$(ls lib/modules)"
    touch complete
)
[ -e "$kernel/complete" ] || download_kernel

# virtme-ng mounts our files without a cache, which makes Python start ten times more slowly, so we mount them again.
script="mkdir /run/cached && mount -t 9p -o ro,trans=virtio,version=9p2000.L,msize=512000,cache=loose cached /run/cached"
python_home=$(python3 -c 'import sys; print(sys.base_prefix)')
folders=(/usr "$(realpath "$python_home")" "$project")
[ ! -L "$python_home" ] || folders+=("$(dirname "$python_home")") # every import reads that link
for folder in "${folders[@]}"; do
    script+=" && mount --bind /run/cached${folder@Q} ${folder@Q}"
done
script+=" && mount --bind ${kernel@Q}/lib/modules /lib/modules"
script+=" && cd ${project@Q} && PATH=${PATH@Q} PYTHONPATH=${project@Q} CI=true ${*@Q}"

mkdir -p /lib/modules # the guest needs a place for its modules
# QEMU opens its standard output again, which only works reliably for a pipe.
timeout 1200 virtme-run --kimg "$kernel"/boot/vmlinuz-* --mods auto --kopt mitigations=off --memory 2G \
    --disable-kvm --disable-microvm --force-9p --net loop --no-dhcp \
    --rodir "$project" --overlay-rwdir /tmp --overlay-rwdir /etc --overlay-rwdir /var/lib --script-sh "$script" \
    --qemu-opts -virtfs local,path=/,mount_tag=cached,security_model=none,readonly=on,multidevs=remap </dev/null 2>&1 | cat
