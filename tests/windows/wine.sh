#!/bin/bash
# SPDX-License-Identifier: GPL-2.0-or-later
#
# Runs the project on Windows' own CPython, under Wine:
#
#     tests/windows/wine.sh FOLDER                  run walk.py, and then the README's tests
#     tests/windows/wine.sh FOLDER -m pytest -x     run Python with these arguments instead
#
# To run only some tests after walk.py, list their folders or files in WINE_TESTS.
# Debian 12's Wine can't load pydantic_core, so this installs Debian sid in FOLDER, which it can share with
# tests/wireshark/get_tshark.sh. It needs root, debootstrap, micromamba, uv and a built tests/peer. Everything runs on a
# copy of the project, in a network namespace with two real nodes.
set -euo pipefail
if [ $# -lt 1 ]; then
    sed -n '4,12s/^# \{0,1\}//p' "$0"
    exit 2
fi
project=$(cd "$(dirname "$0")/../.." && pwd)
folder=$(realpath -m "$1")
shift
python=$folder/opt/python

set_up() {
    "$project/tests/wireshark/get_tshark.sh" sid "$folder" wine wine64 bsdutils >/dev/null
    if [ ! -e "$python/python.exe" ]; then
        rm -rf "$python" # micromamba refuses the folder that a failed attempt leaves behind
        micromamba create -q -y -p "$python" --platform win-64 -c conda-forge python=3.15 >/dev/null 2>&1 ||
            { echo "micromamba couldn't install conda-forge's Python 3.15 for Windows." >&2 && exit 1; }
        rm "$python/DLLs/_wmi.pyd" # with it, platform.platform() hangs under Wine
    fi
    uv pip install -q --link-mode copy --python-platform x86_64-pc-windows-msvc --python-version 3.15 \
        --target "$python/Lib/site-packages" --extra test -r "$project/pyproject.toml" pip setuptools
    # NumPy calls a C function that Wine doesn't have, and pyarrow imports NumPy whenever it's installed.
    uv pip uninstall -q --target "$python/Lib/site-packages" numpy pandas
    cat >"$python/Lib/site-packages/sitecustomize.py" <<'END'
"""Works around a function that Windows has, but Wine doesn't."""
import ctypes

_find = ctypes.CDLL.__getitem__
# Scapy binds this function when it is imported, and nothing here calls it
ctypes.CDLL.__getitem__ = lambda dll, name: _find(dll, "SspiFreeAuthIdentity" if name == "SspiGetTargetHostName" else name)
END
    rm -rf "$folder/project" && mkdir "$folder/project"
    (cd "$project" && tar -c --exclude=target --exclude=__pycache__ --exclude=build --exclude='*.egg-info' -- * .ci) |
        tar -x -C "$folder/project"
}

# Wine's servers outlive a command and keep its pipes open. A PID namespace makes sure that they exit with us.
if [ -z "${IN_NAMESPACE:-}" ]; then
    set_up
    IN_NAMESPACE=1 exec timeout -k 5 "${WINE_SECONDS:-1800}" unshare -n -m -p -f --kill-child "$0" "$folder" "$@"
fi
ip link set lo up
mount -t proc proc "$folder/proc"
mount --rbind /dev "$folder/dev"

# Wine would ask its mount manager about the drive in every stat(), which doubles the time that Python takes to start.
in_folder() {
    chroot "$folder" env -i -C /project HOME=/root PATH=/usr/bin LANG=C.UTF-8 TERM="${TERM:-xterm}" XDG_RUNTIME_DIR=/tmp \
        WINEDEBUG=-all WINEDLLOVERRIDES=mountmgr.sys= \
        WINEPATH='Z:\opt\python;Z:\opt\python\Library\bin;Z:\opt\python\Scripts' "$@"
}
windows_python() { in_folder wine /opt/python/python.exe "$@"; }

# Wine saves its registry only when its server exits normally.
[ -e "$folder/root/.wine/system.reg" ] || in_folder sh -c 'wine wineboot && /usr/lib/*/wine/wineserver -w' </dev/null

peer=${CHITCHAT_PEER:-$project/tests/peer/target/release/chitchat-peer}
release=$(cd "$project" && python3 -c 'from tests.support.releases import NEWEST; print(NEWEST)')
for number in 0 1; do
    sleep infinity | "$peer" node --version "$release" --cluster-id demo --node-id "node-$number" --interval 200 \
        --listen "127.0.0.1:1728$number" --seed 127.0.0.1:17280 --key role=worker >/dev/null 2>&1 &
done

windows_python -m pip install -q --no-index --no-deps --no-build-isolation -e . </dev/null >"$folder/pip.out" 2>&1 ||
    { cat "$folder/pip.out" && exit 1; }
if [ $# -gt 0 ]; then
    windows_python "$@"
else
    # walk.py presses Ctrl-C, so it needs its own console. Wine only creates one on a terminal, which script provides.
    in_folder script -qec 'wine /opt/python/python.exe -m pytest -q tests/windows/walk.py >/walk.out 2>&1' /dev/null \
        </dev/null >/dev/null && walk=0 || walk=$?
    cat "$folder/walk.out"
    windows_python -m pytest -q -n auto --dist worksteal ${WINE_TESTS:-} </dev/null
    exit $walk
fi
