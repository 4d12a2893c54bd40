//! The part of the configuration that belongs to one machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ferrymq_journal::SEGMENTS_MAX;
use ferrymq_metadata::MAIN_SITE;
use ferrymq_types::QueueManagerName;
use serde::Deserialize;

use super::advertise::AdvertiseSection;
use super::listen::ListenConfig;
use super::placement::PlacementSection;
use super::{
    AuthConfig, ByteSize, ClusterConfig, ConfigError, Interval, LimitsSection, ReplicationSection,
    TlsConfig, TrustEntry, invalid, parse, read,
};

/// A node's whole configuration.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// A file that holds the `[cluster]` table, in place of one in this file.
    pub include: Option<PathBuf>,
    pub node: NodeSection,
    #[serde(default)]
    pub listen: ListenConfig,
    /// For clients outside the cluster's network. The node's certificate must have these hosts.
    #[serde(default)]
    pub advertise: AdvertiseSection,
    /// Files are PEM, DER or PKCS#12. Without this table the node is standalone, and listens in plain text on loopback only.
    pub tls: Option<TlsConfig>,
    /// CAs that are trusted for some peers only. A CA of `tls.ca` that no entry has is trusted for all.
    #[serde(default)]
    pub trust: Vec<TrustEntry>,
    #[serde(default)]
    pub auth: AuthConfig,
    /// These settings must be the same on every node.
    #[serde(default)]
    pub cluster: ClusterConfig,
    #[serde(default)]
    pub storage: StorageConfig,
    #[serde(default)]
    pub sessions: SessionsSection,
    #[serde(default)]
    pub limits: LimitsSection,
    #[serde(default)]
    pub log: LogConfig,
    #[serde(default)]
    pub autoconfig: AutoconfigSection,
    #[serde(default)]
    pub metrics: MetricsSection,
    #[serde(default)]
    pub replication: ReplicationSection,
    #[serde(default)]
    pub placement: PlacementSection,
    /// `serve --without-other-site`.
    #[serde(skip)]
    pub is_without_other_site: bool,
}

/// `[metrics]`: what monitoring is told.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct MetricsSection {
    /// Queues, subscriptions and channels to export, as patterns with `*`; a leading `!` excludes. Default: all, but of `SYSTEM.*` only the queues where applications' messages wait.
    pub objects: Vec<String>,
    /// Queues, and subscriptions, per queue manager with their own series; the rest are summed. Default 10000.
    pub max_objects: usize,
    /// Certificates that may scrape over TLS, besides administrators': `SSLPEER` patterns.
    pub peers: Vec<String>,
}

impl Default for MetricsSection {
    fn default() -> Self {
        Self {
            objects: ["*", "!SYSTEM.*"]
                .iter()
                .chain(ferrymq_objects::SYSTEM_QUEUES_OF_APPLICATIONS)
                .map(ToString::to_string)
                .collect(),
            max_objects: 10_000,
            peers: Vec::new(),
        }
    }
}

/// `[autoconfig]`: definitions as files. Source: IBM MQ, automatic configuration from MQSC scripts.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AutoconfigSection {
    /// Scripts, and directories of them, that run on each queue manager at every start of the node. A replica runs them when it first becomes active.
    pub mqsc: Vec<PathBuf>,
    /// Scripts, and directories of them, that run once, when a queue manager is created. A failing command stops the start.
    pub first_start: Vec<PathBuf>,
    /// Refuse to start if a command of `mqsc` fails. Default false.
    pub strict: bool,
    /// Values for `+NAME+` in scripts, by upper-case name. `+QMNAME+` is the queue manager's name.
    pub inserts: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ClusterFile {
    cluster: ClusterConfig,
}

/// `[node]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeSection {
    /// The node's name.
    pub name: String,
    /// Its id in `cluster.peers`. Default 1. A node that joins with a token gets a new id; omit the key if it is not in that list.
    pub id: Option<u64>,
    /// The directory for all persistent data. Default `/var/lib/ferrymq`.
    #[serde(default = "data_dir")]
    pub data_dir: PathBuf,
    /// The queue managers that it creates at its first start and runs. `ferrymq qmgr create` adds others. Default: none.
    #[serde(default)]
    pub qmgrs: Vec<String>,
}

fn data_dir() -> PathBuf {
    "/var/lib/ferrymq".into()
}

/// `[storage]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StorageConfig {
    /// Longest message, in bytes; at most 100 MiB. Default `4MiB`.
    pub max_message: ByteSize,
    /// Memory for the non-persistent messages of a queue manager; beyond it they spill to disk. Default `256MiB`.
    pub non_persistent_memory: ByteSize,
    /// Disk for spilled non-persistent messages, cleared at a restart. Beyond it puts fail with 2071; 0 disables spilling. Default `8GiB`.
    pub spill: ByteSize,
    /// Size of one journal segment, at most a quarter of `journal`. Default `64MiB`.
    pub segment: ByteSize,
    /// Size of a queue manager's journal. A message, or the messages of a unit of work, take at most a quarter of it. Default
    /// `512MiB`.
    pub journal: ByteSize,
    /// Entries of a queue manager's message log (`ferrymq log messages`), and as many again for `MSGLOG`. 100 to 10,000,000. Default 100,000.
    pub message_log_entries: usize,
    /// Refuse to start without data, as on a volume that is not mounted. `ferrymq init` sets it, and `ferrymq store create` allows a first start. Default false.
    pub require_existing: bool,
    /// The keys that encrypt stored messages, as `ferrymq key add` writes them. It is the same on every node, lies outside `data_dir`,
    /// and is read again when it changes. Default: none.
    pub key_file: Option<PathBuf>,
    /// The id of the key with which a new cluster encrypts from its first message. `ferrymq init --encrypt` sets it. Default: none.
    pub first_key: Option<String>,
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            max_message: ByteSize(4 << 20),
            non_persistent_memory: ByteSize(256 << 20),
            spill: ByteSize(8 << 30),
            segment: ByteSize(64 << 20),
            journal: ByteSize(512 << 20),
            message_log_entries: 100_000,
            require_existing: false,
            key_file: None,
            first_key: None,
        }
    }
}

/// `[sessions]`: what applications may do.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SessionsSection {
    /// How long an idle unit of work or consumer may hold messages. Then they are backed out as failed deliveries, and the
    /// application gets 2003. At least `1s`, or `0s` for no limit. Default `30m`.
    pub unit_of_work_idle: Interval,
}

impl Default for SessionsSection {
    fn default() -> Self {
        Self {
            unit_of_work_idle: Interval(Duration::from_secs(30 * 60)),
        }
    }
}

/// `[log]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// `text` or `json`. Default: `text` on a terminal, else `json`.
    pub format: Option<LogFormat>,
    /// `error`, `warn`, `info`, `debug` or `trace`. Default `info`. Read again on SIGHUP.
    pub level: Option<String>,
}

/// How log lines look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// For machines, one object a line.
    Json,
}

impl NodeConfig {
    /// Reads a node file and the cluster file that it includes.
    ///
    /// # Errors
    /// [`ConfigError`] naming file, line, column and key.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = read(path)?;
        let mut config: Self = parse(path, &text)?;
        let base = path.parent().unwrap_or(Path::new("."));
        if let Some(include) = &config.include {
            if parse::<toml::Table>(path, &text)?.contains_key("cluster") {
                let text = format!(
                    "[cluster] is given here and in the included {}; keep one",
                    include.display()
                );
                return Err(invalid(path, text));
            }
            let include = base.join(include);
            config.cluster = parse::<ClusterFile>(&include, &read(&include)?)?.cluster;
        }
        for entry in &mut config.trust {
            entry.ca = base.join(&entry.ca);
        }
        let scripts = config.autoconfig.mqsc.iter_mut();
        for script in scripts.chain(&mut config.autoconfig.first_start) {
            *script = base.join(&*script);
        }
        config.auth.resolve_paths(base);
        config.listen.bindings = config.listen.bindings.take().map(|path| base.join(path));
        config.node.data_dir = base.join(&config.node.data_dir);
        config.storage.key_file = config.storage.key_file.take().map(|path| base.join(path));
        if let Some(tls) = &mut config.tls {
            tls.resolve_paths(base);
        }
        config.validate().map_err(|text| invalid(path, text))?;
        Ok(config)
    }

    /// The queue managers of this node.
    ///
    /// # Errors
    /// What is wrong with a name.
    pub fn queue_managers(&self) -> Result<Vec<QueueManagerName>, String> {
        self.node
            .qmgrs
            .iter()
            .map(|name| {
                QueueManagerName::new(name)
                    .map_err(|error| format!("node.qmgrs: {name:?}: {error}"))
            })
            .collect()
    }

    /// This node's number.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.node.id.unwrap_or(1)
    }

    /// The entry of `cluster.peers` with this `node.id` and `node.name`. Such a node keeps its configuration when it joins again.
    pub fn own_peer_entry(&self) -> Option<&super::PeerConfig> {
        let mut peers = self.cluster.peers.iter();
        peers.find(|peer| Some(peer.id) == self.node.id && peer.name == self.node.name)
    }

    /// The site of this node.
    pub fn site(&self) -> &str {
        // By name alone, because a node that joins again gets another id.
        let mut peers = self.cluster.peers.iter();
        let own = peers.find(|peer| peer.name == self.node.name);
        let listed = own.and_then(|peer| peer.site.as_deref());
        (self.placement.site.as_deref().or(listed)).unwrap_or(MAIN_SITE)
    }

    fn validate(&self) -> Result<(), String> {
        self.cluster.validate()?;
        if let Some(peer) = self.own_peer_entry()
            && peer.site.as_deref().unwrap_or(MAIN_SITE) != self.site()
        {
            return Err(format!(
                "placement.site is {0:?}, but this node's entry of cluster.peers differs; give that entry site = {0:?} on every node",
                self.site()
            ));
        }
        let mut sites = self
            .cluster
            .peers
            .iter()
            .map(|peer| &peer.site)
            .chain([&self.placement.site]);
        self.replication
            .validate(&self.node.name, sites.any(Option::is_some))?;
        if self.queue_managers()?.is_empty() && !self.replication.nodes.is_empty() {
            return Err(
                "replication.nodes applies to node.qmgrs, which names no queue manager; name one, or remove replication.nodes".into(),
            );
        }
        if let Some(id) = self.node.id
            && !self.cluster.peers.is_empty()
            && !self.cluster.peers.iter().any(|p| p.id == id)
        {
            return Err(format!(
                "node.id is {id}, but cluster.peers has no node with that id; if this node joins with a token, remove node.id"
            ));
        }
        if self.cluster.peers.len() > 1 && self.tls.is_none() {
            return Err("[tls] is missing: cluster nodes require mutual TLS".into());
        }
        for (key, address) in [
            ("mq", Some(self.listen.mq)),
            ("metrics", self.listen.metrics),
            ("amqp", self.listen.amqp),
        ] {
            if let Some(address) = address.filter(|it| self.tls.is_none() && !it.ip().is_loopback())
            {
                return Err(format!(
                    "listen.{key} is {address}, which is not a loopback address, and [tls] is missing; add [tls] or listen on loopback"
                ));
            }
        }
        if !self.trust.is_empty() && self.tls.is_none() {
            return Err("[[trust]] needs [tls]; add [tls] or remove the entries".into());
        }
        super::https::check(self)?;
        self.auth.validate()?;
        self.advertise.validate()?;
        self.placement.validate()?;
        self.trust.iter().try_for_each(TrustEntry::validate)?;
        for pattern in &self.metrics.peers {
            ferrymq_authority::PeerPattern::parse(pattern)
                .map_err(|error| format!("metrics.peers: {pattern:?}: {error}"))?;
        }
        let idle = self.sessions.unit_of_work_idle.0;
        if !idle.is_zero() && idle < Duration::from_secs(1) {
            return Err(
                "sessions.unit_of_work_idle must be at least 1s, or 0s for no limit".into(),
            );
        }
        let storage = &self.storage;
        if (storage.key_file.iter()).any(|file| file.starts_with(&self.node.data_dir)) {
            return Err("storage.key_file is inside node.data_dir, where a stolen disk would have it too; move it".into());
        }
        if !(100..=10_000_000).contains(&storage.message_log_entries) {
            return Err("storage.message_log_entries must be between 100 and 10000000".into());
        }
        if storage.max_message.0 > u64::from(ferrymq_types::MESSAGE_LENGTH_MAX) {
            return Err("storage.max_message must be at most 100MiB".into());
        }
        self.limits.validate(storage.max_message)?;
        // A message has up to 1 MiB of properties and descriptor beside its data.
        let largest = storage.max_message.0.saturating_add(1 << 20);
        if storage.journal.0 / super::WRITE_SETS_IN_JOURNAL < largest {
            return Err(
                "storage.journal must be at least four times storage.max_message plus 4MiB, \
                 because a unit of work can use only a quarter of the journal"
                    .into(),
            );
        }
        if storage.journal.0 < storage.segment.0.saturating_mul(4) {
            return Err("storage.journal must be at least four times storage.segment".into());
        }
        if storage.journal.0 / storage.segment.0.max(1) > u64::from(SEGMENTS_MAX) {
            return Err(format!(
                "storage.journal must be at most {SEGMENTS_MAX} times storage.segment: use larger segments"
            ));
        }
        Ok(())
    }
}
