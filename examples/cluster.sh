#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# Runs the demo cluster for docs/guide.md in the background: three real chitchat nodes on the loopback interface.
#
#     examples/cluster.sh start       starts alice, bob and carol, or restarts them
#     examples/cluster.sh stop carol  stops one node
#     examples/cluster.sh stop        stops all nodes
#
# Each node takes commands from a FIFO (see tests/peer/README.md), so this script never has to kill a process.
set -eu
cd "$(dirname "$0")/.."
peer=${CHITCHAT_PEER:-tests/peer/target/release/chitchat-peer}
folder=build/cluster

fail() {
    echo "cluster.sh: $*" >&2
    exit 1
}

# To save time, make a debug build with only the newest chitchat. Symlinks put the programs where the full release
# build would, and that build replaces them if you run it later.
build() {
    command -v cargo >/dev/null ||
        fail "real nodes need Rust 1.100 or later (rustup.rs); for a simulated one, see 'Without Rust' in docs/guide.md."
    echo "Building the nodes, only this once." >&2
    cargo build --no-default-features --manifest-path tests/peer/Cargo.toml --target-dir tests/peer/target
    mkdir -p tests/peer/target/release
    for program in chitchat-peer job-runner; do
        [ -x tests/peer/target/release/$program ] || ln -sf ../debug/$program tests/peer/target/release/
    done
}

newest_release() { sed -n 's/^chitchat_newest .*"=\([0-9.]*\)".*/\1/p' tests/peer/Cargo.toml; }

# Open the FIFO for both reading and writing, so that the write doesn't block if the node has already exited.
tell() { [ -p "$folder/$1" ] && echo "$2" 1<>"$folder/$1"; }

stop() {
    tell "$1" '{"op":"quit"}' || return 1
    for _ in $(seq 100); do
        [ -p "$folder/$1" ] && sleep 0.05
    done
    rm -f "$folder/$1"
    echo "$1 has ended"
}

# Stop all nodes and report why one didn't start. On macOS, it may be because the loopback interface only has 127.0.0.1.
give_up() {
    for node in alice bob carol; do stop $node >/dev/null || true; done
    advice=
    if [ "$(uname)" = Darwin ] && ! ifconfig lo0 2>/dev/null | grep -q "inet ${2%:*} "; then
        advice="
Add the addresses until the next reboot: sudo sh -c 'ifconfig lo0 alias 127.0.0.2 && ifconfig lo0 alias 127.0.0.3'"
    fi
    fail "$1 could not start at $2: $(cat "$folder/$1.log")$advice"
}

start() {
    mkfifo "$folder/$1"
    : >"$folder/$1.log"
    (
        trap '' HUP
        "$peer" node --version "$(newest_release)" --cluster-id demo --node-id "$1" --listen "$2" \
            --seed 127.0.0.1:7280 --key "role=$3" 0<>"$folder/$1" || true
        rm -f "$folder/$1"
    ) >>"$folder/$1.log" 2>&1 &
    until grep -q '"ready"' "$folder/$1.log"; do
        [ -p "$folder/$1" ] || give_up "$1" "$2"
        sleep 0.05
    done
    echo "$1 listens on $2"
}

# Nodes only send a key when it changes, so update bob's job counter every second to give you something to watch.
work() {
    jobs=0
    while sleep 1 && [ "$(cat "$folder/started")" = $$ ]; do
        jobs=$((jobs + 1))
        tell bob "{\"op\":\"set\",\"key\":\"jobs\",\"value\":\"$jobs\"}" || break
    done
}

case ${1:-}/${2:-} in
start/)
    [ -x "$peer" ] || build
    mkdir -p $folder
    echo $$ >$folder/started
    for node in alice bob carol; do stop $node >/dev/null || true; done
    start alice 127.0.0.1:7280 leader
    start bob 127.0.0.2:7280 worker
    start carol 127.0.0.3:7280 worker
    work </dev/null >/dev/null 2>&1 &
    sleep 3 # give the nodes time to discover each other
    ;;
stop/)
    for node in alice bob carol; do stop $node || true; done
    ;;
stop/alice | stop/bob | stop/carol)
    stop "$2" || fail "$2 is not running."
    ;;
*)
    fail "say 'start', 'stop', or 'stop' with one of alice, bob and carol."
    ;;
esac
