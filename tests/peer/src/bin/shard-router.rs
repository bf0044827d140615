//! A small application on chitchat, for a sweep to find bugs in: it routes
//! requests to the live members of its cluster by what they gossip.
//!
//! Each of its five bugs needs a live member, and is off unless `--bug` names
//! it. Without that option, the application is correct.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use chitchat_newest::transport::UdpTransport;
use chitchat_newest::{ChitchatConfig, ChitchatId, NodeState, ProtocolVersion};
use lexopt::{Arg, ValueExt};
use tokio::sync::watch;

const USAGE: &str = "usage: shard-router --listen IP:PORT [--interval MS] \
                     [--bug weight|range|timeout|backup|rack]";

const NAME: &str = "router-1";

const KEYS: [(&str, &str); 8] = [
    ("service", "router"),
    ("weight", "0.75"),
    ("range:0", "0-4095"),
    ("range:1", "4096-8191"),
    ("timeout", "250ms"),
    ("backup", "router-2"),
    ("rack", "r12/u4"),
    ("tls", "true"),
];

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (config, bug) = arguments()?;
    let keys = KEYS.map(|(key, value)| (key.to_string(), value.to_string()));
    let handle = chitchat_newest::spawn_chitchat(config, keys.into(), &UdpTransport).await?;
    tokio::spawn(route(
        handle.chitchat().lock().await.live_nodes_watcher(),
        bug,
    ));
    std::future::pending().await
}

fn arguments() -> anyhow::Result<(ChitchatConfig, String)> {
    let (mut listen, mut interval, mut bug) = (None, 200, String::new());
    let mut arguments = lexopt::Parser::from_env();
    while let Some(argument) = arguments.next()? {
        match argument {
            Arg::Long("listen") => listen = Some(arguments.value()?.parse()?),
            Arg::Long("interval") => interval = arguments.value()?.parse()?,
            Arg::Long("bug") => bug = arguments.value()?.string()?,
            _ => anyhow::bail!(USAGE),
        }
    }
    let listen_addr: SocketAddr = listen.context(USAGE)?;
    let generation_id = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(NAME.to_string(), generation_id, listen_addr),
        cluster_id: "routers".to_string(),
        gossip_interval: Duration::from_millis(interval),
        listen_addr,
        seed_nodes: Vec::new(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V0,
    };
    Ok((config, bug))
}

/// Returns a value that may be missing. If this is the chosen bug, the program takes it for granted.
#[track_caller]
fn trusted<T>(value: Option<T>, name: &str, bug: &str) -> Option<T> {
    assert!(value.is_some() || name != bug, "invalid {name}");
    value
}

/// Builds the routing table again whenever the live members or their keys change.
async fn route(mut members: watch::Receiver<BTreeMap<ChitchatId, NodeState>>, bug: String) {
    let mut racks: HashMap<ChitchatId, Option<String>> = HashMap::new();
    while members.changed().await.is_ok() {
        let live = members.borrow_and_update().clone();
        for (id, state) in &live {
            if &*id.node_id == NAME {
                continue;
            }
            check_member(id, state, &bug);
            let rack = state.get("rack").map(str::to_string);
            racks.insert(id.clone(), rack);
        }
        for (_, rack) in racks.extract_if(|id, _| !live.contains_key(id)) {
            if let Some(rack) = rack {
                trusted(rack.split_once('/'), "rack", &bug); // BUG: only read when the member leaves
            }
        }
    }
}

fn check_member(id: &ChitchatId, state: &NodeState, bug: &str) {
    if let Some(weight) = state
        .get("weight")
        .and_then(|text| text.parse::<f64>().ok())
    {
        trusted(weight.partial_cmp(&0.5), "weight", bug); // BUG: not every float can be sorted
    }
    for (_, range) in state.iter_prefix("range:") {
        let ends = range.value.split_once('-');
        let ends = ends
            .and_then(|(low, high)| Some((low.parse::<u32>().ok()?, high.parse::<u32>().ok()?)));
        if let Some((low, high)) = ends {
            trusted(high.checked_sub(low), "range", bug); // BUG: the ends may be in the wrong order
        }
    }
    let timeout = state
        .get("timeout")
        .and_then(|text| text.strip_suffix("ms"));
    if let Some(milliseconds) = timeout.and_then(|text| text.parse::<u64>().ok()) {
        trusted(1000u64.checked_div(milliseconds), "timeout", bug); // BUG: it may be zero
    }
    if let Some(backup) = state.get("backup") {
        let is_own_backup = backup == &*id.node_id;
        trusted((!is_own_backup).then_some(backup), "backup", bug); // BUG: a member may name itself
    }
}
