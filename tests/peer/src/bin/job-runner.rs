//! A small application on chitchat, for the fuzzer to find bugs in: the
//! members of its cluster share out jobs by what they gossip.
//!
//! It trusts the keys of other members. Each `BUG` marks a line that panics if
//! a member differs from this program.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use chitchat_newest::transport::UdpTransport;
use chitchat_newest::{Chitchat, ChitchatConfig, ChitchatId, NodeState, ProtocolVersion};
use lexopt::{Arg, ValueExt};
use serde::Deserialize;
use tokio::sync::watch;
use tracing::info;

const USAGE: &str = "usage: job-runner --listen IP:PORT [--interval MS]";

#[derive(Deserialize)]
struct Load {
    running: u32,
    queued: u32,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    std::panic::set_hook(Box::new(tracing_panic::panic_hook));

    let keys = [
        ("role", "worker"),
        ("api_addr", "127.0.0.1:8080"),
        ("slots", "8"),
        ("queues", "mail,video"),
        ("load", r#"{"running":2,"queued":5}"#),
        ("build", "9f3c2ab71d04"),
        ("lease:17", "mail"),
        ("zone", "eu-1"),
    ];
    let keys = keys.map(|(key, value)| (key.to_string(), value.to_string()));
    let handle = chitchat_newest::spawn_chitchat(config()?, keys.into(), &UdpTransport).await?;
    let chitchat = handle.chitchat();
    subscribe(&*chitchat.lock().await);
    tokio::spawn(schedule(chitchat.lock().await.live_nodes_watcher()));
    std::future::pending().await
}

fn config() -> anyhow::Result<ChitchatConfig> {
    let (mut listen, mut interval) = (None, 1000);
    let mut arguments = lexopt::Parser::from_env();
    while let Some(argument) = arguments.next()? {
        match argument {
            Arg::Long("listen") => listen = Some(arguments.value()?.parse()?),
            Arg::Long("interval") => interval = arguments.value()?.parse()?,
            _ => anyhow::bail!(USAGE),
        }
    }
    let listen_addr: SocketAddr = listen.context(USAGE)?;
    let generation_id = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    Ok(ChitchatConfig {
        chitchat_id: ChitchatId::new("runner-1".to_string(), generation_id, listen_addr),
        cluster_id: "jobs".to_string(),
        gossip_interval: Duration::from_millis(interval),
        listen_addr,
        seed_nodes: Vec::new(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    })
}

/// Reacts to single keys as they arrive.
fn subscribe(chitchat: &Chitchat) {
    let address = chitchat.subscribe_event("api_addr", |event| {
        let address: SocketAddr = event.value.parse().expect("invalid api_addr"); // BUG
        info!(node = %event.node.node_id, %address, "member has an API");
    });
    let lease = chitchat.subscribe_event("lease:", |event| {
        let job: u64 = event.key.parse().unwrap(); // BUG
        info!(node = %event.node.node_id, job, queue = event.value, "job is leased");
    });
    let load = chitchat.subscribe_event("load", |event| {
        let load: Load = serde_json::from_str(event.value).unwrap(); // BUG
        info!(node = %event.node.node_id, load.running, load.queued, "load changed");
    });
    let build = chitchat.subscribe_event("build", |event| {
        let commit = &event.value[..7]; // BUG
        info!(node = %event.node.node_id, commit, "member runs a build");
    });
    for listener in [address, lease, load, build] {
        listener.forever();
    }
}

/// Shares out the jobs again whenever the live members or their keys change.
async fn schedule(mut members: watch::Receiver<BTreeMap<ChitchatId, NodeState>>) {
    let mut zones: HashMap<ChitchatId, String> = HashMap::new();
    while members.changed().await.is_ok() {
        for (id, state) in members.borrow_and_update().iter() {
            let role = state.get("role").unwrap(); // BUG
            let slots = state.get("slots").and_then(|text| text.parse().ok());
            let jobs_per_slot = 1000 / slots.unwrap_or(1u32); // BUG
            let queues = state.get("queues").unwrap_or("none,none");
            let queues: Vec<&str> = queues.split(',').collect();
            let fallback = queues[1]; // BUG
            if zones.contains_key(id) {
                let zone = state.get("zone").expect("a member keeps its zone"); // BUG
                zones.insert(id.clone(), zone.to_string());
            } else if let Some(zone) = state.get("zone") {
                zones.insert(id.clone(), zone.to_string());
            }
            info!(node = %id.node_id, role, jobs_per_slot, fallback, "scheduled");
        }
    }
}
