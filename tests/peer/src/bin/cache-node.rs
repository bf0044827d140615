//! A node of a sharded cache. It announces its shards and its capacity through
//! chitchat, and plans routing and replication from what the others announce.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use chitchat_newest::transport::UdpTransport;
use chitchat_newest::{ChitchatConfig, ChitchatId, NodeState, ProtocolVersion, spawn_chitchat};
use lexopt::prelude::*;
use tracing::{debug, info, warn};

const SHARD_COUNT: usize = 16;

#[derive(serde::Deserialize)]
struct Memory {
    used_mb: u64,
    limit_mb: u64,
}

fn parse_args() -> anyhow::Result<(SocketAddr, Duration)> {
    let (mut listen, mut interval) = (None, 1000);
    let mut parser = lexopt::Parser::from_env();
    while let Some(arg) = parser.next()? {
        match arg {
            Long("listen") => listen = Some(parser.value()?.parse()?),
            Long("interval") => interval = parser.value()?.parse()?,
            _ => return Err(arg.unexpected().into()),
        }
    }
    let listen = listen.context("usage: cache-node --listen IP:PORT [--interval MS]")?;
    Ok((listen, Duration::from_millis(interval)))
}

/// Where a member serves its data, once it is ready to.
fn route(state: &NodeState) -> Option<SocketAddr> {
    match state.get("status")? {
        "serving" => {}
        "warming" | "draining" => return None,
        other => unreachable!("unknown status {other}"), // BUG
    }
    let endpoint = state.get("data_endpoint").expect("no endpoint"); // BUG
    endpoint.parse().ok()
}

/// How full a member is, in percent.
fn fill(state: &NodeState) -> Option<u64> {
    let memory: Memory = serde_json::from_str(state.get("memory")?).ok()?;
    Some(memory.used_mb.saturating_mul(100) / memory.limit_mb) // BUG
}

/// The tier that a member spills to: the last and slowest of its list.
fn spill_tier(state: &NodeState) -> Option<String> {
    let mut tiers: Vec<String> = serde_json::from_str(state.get("tiers")?).ok()?;
    Some(tiers.pop().unwrap()) // BUG
}

/// Notes how far a member's write log has advanced since we last looked.
fn track_log(offsets: &mut HashMap<ChitchatId, u64>, id: &ChitchatId, state: &NodeState) {
    let Some(offset) = state.get("wal_offset").and_then(|v| v.parse().ok()) else {
        return;
    };
    let previous = offsets.insert(id.clone(), offset).unwrap_or(0);
    let behind = offset.checked_sub(previous).expect("log only grows"); // BUG
    if behind > 0 {
        info!(node = %id.node_id, behind, "log entries to replicate");
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    std::panic::set_hook(Box::new(tracing_panic::panic_hook));
    let (listen, interval) = parse_args()?;
    let generation = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let me = ChitchatId::new("cache-1".to_string(), generation, listen);
    let config = ChitchatConfig {
        chitchat_id: me.clone(),
        cluster_id: "shard-cache".to_string(),
        gossip_interval: interval,
        listen_addr: listen,
        seed_nodes: Vec::new(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(900),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    let endpoint = SocketAddr::new(listen.ip(), 11211).to_string();
    // The status goes last: whoever sees it has seen the other keys too.
    let keys = [
        ("data_endpoint", endpoint.as_str()),
        ("memory", r#"{"used_mb":512,"limit_mb":4096}"#),
        ("tiers", r#"["ram","ssd"]"#),
        ("shard/3/mode", "primary"),
        ("shard/11/mode", "replica"),
        ("ring_digest", "9f2c4e71b08d35a6c1e47f90ab52d683"),
        ("default_ttl_secs", "37.5"),
        ("wal_offset", "18240"),
        ("status", "serving"),
    ];
    let keys = keys.map(|(k, v)| (k.to_string(), v.to_string())).to_vec();
    let handle = spawn_chitchat(config, keys, &UdpTransport).await?;
    let chitchat = handle.chitchat();
    let guard = chitchat.lock().await;

    let primaries = std::sync::Mutex::new(vec![None; SHARD_COUNT]);
    let _shards = guard.subscribe_event("shard/", move |event| {
        let shard = event.key.strip_suffix("/mode");
        let Some(shard) = shard.and_then(|s| s.parse::<usize>().ok()) else {
            return warn!(key = event.key, "ignoring a malformed shard key");
        };
        if let ("primary", Ok(mut primaries)) = (event.value, primaries.lock()) {
            primaries[shard] = Some(event.node.clone()); // BUG
            info!(node = %event.node.node_id, shard, "new primary");
        }
    });
    let _rings = guard.subscribe_event("ring_digest", |event| {
        let ring = &event.value[..8]; // BUG
        info!(node = %event.node.node_id, ring, "hash ring announced");
    });
    let mut watcher = guard.live_nodes_watcher();
    drop(guard);

    tokio::spawn(async move {
        let mut offsets = HashMap::new();
        while watcher.changed().await.is_ok() {
            let live = watcher.borrow_and_update().clone();
            offsets.retain(|id, _| live.contains_key(id));
            let mut routes = BTreeMap::new();
            for (id, state) in live.iter().filter(|(id, _)| **id != me) {
                track_log(&mut offsets, id, state);
                if let Some(addr) = route(state) {
                    routes.insert(id, (addr, fill(state)));
                }
            }
            info!(?routes, "routing table rebuilt");
        }
    });

    // Copies that we hold for a member expire and spill as its own entries do.
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(interval * 2).await;
            let guard = chitchat.lock().await;
            for (id, state) in guard.node_states() {
                if id == guard.self_chitchat_id() {
                    continue;
                }
                let secs = state.get("default_ttl_secs").and_then(|v| v.parse().ok());
                let ttl = Duration::try_from_secs_f64(secs.unwrap_or(60.0)).unwrap(); // BUG
                let spill = spill_tier(state);
                debug!(node = %id.node_id, ?ttl, ?spill, "replica policy");
            }
        }
    });

    info!(%listen, "cache node started");
    handle.termination_watcher().await
}
