//! Real chitchat nodes on a network in memory, under tokio's paused clock. No socket is opened.
//!
//! The README has the formats of the input and the output. The nodes are those of chitchat 0.11, the last release
//! whose serializer is public.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufWriter, Stdout, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result};
use chitchat_0_11::transport::{Socket, Transport};
use chitchat_0_11::{
    Chitchat, ChitchatConfig, ChitchatHandle, ChitchatId, ChitchatMessage, Deserializable, FailureDetectorConfig,
    Serializable, spawn_chitchat,
};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

const PORT: u16 = 7280;
/// The datagrams that wait at a socket: about what Linux's default buffer holds.
const RECEIVE_BUFFER: usize = 150;
const LEAST_DELAY: Duration = Duration::from_millis(1);
/// The seconds without a ready metastore after which Quickwit is NOT_READY, and those with one until it is READY.
const NOT_READY_AFTER: u32 = 25;
const READY_AFTER: u32 = 2;

#[derive(Deserialize)]
struct Script {
    seconds: f64,
    grace: f64,
    steps: Vec<Step>,
    links: Vec<Links>,
}

#[derive(Deserialize)]
struct Step {
    at: f64,
    host: Ipv4Addr,
    #[serde(flatten)]
    action: Action,
}

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "lowercase")]
enum Action {
    Start { name: String, generation: u64, seeds: Vec<Ipv4Addr>, keys: Vec<(String, String)> },
    Kill,
    Pause { seconds: f64 },
    Set { key: String, value: String },
}

/// What happens to the datagrams from some hosts to others during some time.
#[derive(Deserialize)]
struct Links {
    since: f64,
    until: f64,
    sources: BTreeSet<Ipv4Addr>,
    destinations: BTreeSet<Ipv4Addr>,
    /// The share of the datagrams above `mtu` bytes that are lost.
    loss: f64,
    mtu: usize,
    delay: f64,
}

type Datagram = (SocketAddr, Vec<u8>);

struct Network {
    began: Instant,
    links: Vec<Links>,
    inboxes: BTreeMap<Ipv4Addr, mpsc::Sender<Datagram>>,
    paused_until: BTreeMap<Ipv4Addr, Instant>,
    random: fastrand::Rng,
    out: BufWriter<Stdout>,
}

impl Network {
    fn carry(&mut self, source: Ipv4Addr, destination: Ipv4Addr, bytes: Vec<u8>) -> Result<()> {
        let now = self.began.elapsed();
        let (mut is_lost, mut delay) = (false, LEAST_DELAY);
        for links in &self.links {
            let is_now = (links.since..links.until).contains(&now.as_secs_f64());
            if is_now && links.sources.contains(&source) && links.destinations.contains(&destination) {
                is_lost |= bytes.len() > links.mtu && self.random.f64() < links.loss;
                delay += Duration::from_secs_f64(links.delay);
            }
        }
        let arrives = if is_lost { 0 } else { (now + delay).as_millis() as u32 };
        for number in [now.as_millis() as u32, arrives, source.into(), destination.into(), bytes.len() as u32] {
            self.out.write_all(&number.to_be_bytes())?;
        }
        self.out.write_all(&bytes)?;
        if let Some(inbox) = self.inboxes.get(&destination).filter(|_| !is_lost).cloned() {
            tokio::spawn(async move {
                sleep(delay).await;
                let _ = inbox.try_send((address_of(source), bytes));
            });
        }
        Ok(())
    }

    fn wakes(&self, host: Ipv4Addr) -> Option<Instant> {
        self.paused_until.get(&host).copied().filter(|until| *until > Instant::now())
    }
}

#[derive(Clone)]
struct Shared(Arc<Mutex<Network>>);

#[async_trait::async_trait]
impl Transport for Shared {
    async fn open(&self, address: SocketAddr) -> Result<Box<dyn Socket>> {
        let (sender, inbox) = mpsc::channel(RECEIVE_BUFFER);
        self.0.lock().unwrap().inboxes.insert(host_of(address), sender);
        Ok(Box::new(Port { network: self.clone(), host: host_of(address), inbox }))
    }
}

struct Port {
    network: Shared,
    host: Ipv4Addr,
    inbox: mpsc::Receiver<Datagram>,
}

#[async_trait::async_trait]
impl Socket for Port {
    /// A paused node waits here, which stops its whole loop.
    async fn send(&mut self, to: SocketAddr, message: ChitchatMessage) -> Result<()> {
        let wakes = self.network.0.lock().unwrap().wakes(self.host);
        if let Some(wakes) = wakes {
            sleep_until(wakes).await;
        }
        self.network.0.lock().unwrap().carry(self.host, host_of(to), message.serialize_to_vec())
    }

    async fn recv(&mut self) -> Result<(SocketAddr, ChitchatMessage)> {
        let (source, bytes) = self.inbox.recv().await.context("the socket is closed")?;
        Ok((source, ChitchatMessage::deserialize(&mut &bytes[..])?))
    }
}

fn address_of(host: Ipv4Addr) -> SocketAddr {
    (host, PORT).into()
}

fn host_of(address: SocketAddr) -> Ipv4Addr {
    match address {
        SocketAddr::V4(address) => *address.ip(),
        SocketAddr::V6(_) => unreachable!("a script has only IPv4 addresses"),
    }
}

struct Node {
    handle: ChitchatHandle,
    /// What was last printed about the node.
    reported: (BTreeSet<String>, Option<String>),
    /// The seconds for which the key `readiness` has disagreed with the state of the metastore.
    disagreed: u32,
}

impl Node {
    /// Do a second's work of the application, and print the node's view if it has changed.
    async fn tick(&mut self, now: f64) {
        let chitchat = self.handle.chitchat();
        let mut chitchat = chitchat.lock().await;
        self.follow_metastore(&mut chitchat);
        let live = chitchat.live_nodes().map(|id| id.node_id.to_string()).collect();
        let view = (live, chitchat.self_node_state().get("readiness").map(String::from));
        if view != self.reported {
            let host = host_of(self.handle.chitchat_id().gossip_advertise_addr);
            eprintln!("{}", json!({"at": now, "host": host, "live": view.0, "readiness": view.1}));
            self.reported = view;
        }
    }

    /// Set the key `readiness` as Quickwit does. The script sets that of a metastore.
    fn follow_metastore(&mut self, chitchat: &mut Chitchat) {
        let is_served = chitchat.live_nodes().filter_map(|id| chitchat.node_state(id)).any(|state| {
            state.get("enabled_services") == Some("metastore") && state.get("readiness") == Some("READY")
        });
        let own = chitchat.self_node_state();
        let (wanted, after) = if is_served { ("READY", READY_AFTER) } else { ("NOT_READY", NOT_READY_AFTER) };
        let follows = own.get("enabled_services").is_some_and(|services| services != "metastore");
        self.disagreed = if follows && own.get("readiness") != Some(wanted) { self.disagreed + 1 } else { 0 };
        if self.disagreed >= after {
            own.set("readiness", wanted);
        }
    }
}

/// Replace the C library's source of randomness, so that a script always gives the same datagrams.
///
/// chitchat seeds its choice of peers from there, and so do Rust's hash maps and tokio's `select!`.
///
/// # Safety
///
/// `buffer` must have room for `length` bytes.
#[cfg(target_os = "linux")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for index in 0..length {
        unsafe { buffer.add(index).write(index as u8) };
    }
    length as isize
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() -> Result<()> {
    let script: Script = serde_json::from_reader(std::io::BufReader::new(std::io::stdin()))?;
    let began = Instant::now();
    let network = Shared(Arc::new(Mutex::new(Network {
        began,
        links: script.links,
        inboxes: BTreeMap::new(),
        paused_until: BTreeMap::new(),
        random: fastrand::Rng::with_seed(1),
        out: BufWriter::new(std::io::stdout()),
    })));
    let mut nodes: BTreeMap<Ipv4Addr, Node> = BTreeMap::new();
    let mut steps = script.steps.into_iter().peekable();
    for second in 1..=script.seconds as u64 {
        while let Some(Step { at, host, action }) = steps.next_if(|step| step.at < second as f64) {
            sleep_until(began + Duration::from_secs_f64(at)).await;
            match action {
                Action::Start { name, generation, seeds, keys } => {
                    let config = ChitchatConfig {
                        chitchat_id: ChitchatId::new(name, generation, address_of(host)),
                        cluster_id: "prod".into(),
                        gossip_interval: Duration::from_secs(1),
                        listen_addr: address_of(host),
                        seed_nodes: seeds.into_iter().map(|seed| address_of(seed).to_string()).collect(),
                        failure_detector_config: FailureDetectorConfig {
                            dead_node_grace_period: Duration::from_secs_f64(script.grace),
                            ..Default::default()
                        },
                        marked_for_deletion_grace_period: Duration::from_secs(7200),
                        catchup_callback: None,
                        extra_liveness_predicate: None,
                    };
                    let handle = spawn_chitchat(config, keys, &network).await?;
                    nodes.insert(host, Node { handle, reported: Default::default(), disagreed: 0 });
                }
                Action::Kill => nodes.remove(&host).context("no node to kill")?.handle.abort(),
                Action::Pause { seconds } => {
                    let until = Instant::now() + Duration::from_secs_f64(seconds);
                    network.0.lock().unwrap().paused_until.insert(host, until);
                }
                Action::Set { key, value } => {
                    let chitchat = nodes.get(&host).context("no node to change")?.handle.chitchat();
                    chitchat.lock().await.self_node_state().set(key, value);
                }
            }
        }
        sleep_until(began + Duration::from_secs(second)).await;
        for (host, node) in &mut nodes {
            if network.0.lock().unwrap().wakes(*host).is_none() {
                node.tick(second as f64).await;
            }
        }
    }
    network.0.lock().unwrap().out.flush()?;
    Ok(())
}
