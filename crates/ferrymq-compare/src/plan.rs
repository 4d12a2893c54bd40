//! The parts of the comparison, their workloads and servers, and the options that select them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, ValueEnum, value_parser};
use serde::Serialize;

use crate::clients::Way;
use crate::jms::JmsLoad;
use crate::load::Load;

/// A section of `docs/reference/performance.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Part {
    Recommended,
    Single,
    Replicas,
    Channel,
    Deep,
    Purge,
    Jms,
    Amqp,
}

impl Part {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Recommended => "JMS with three replicas",
            Self::Single => "Single copy",
            Self::Replicas => "Three replicas",
            Self::Channel => "Between two nodes",
            Self::Deep => "Deep queues",
            Self::Purge => "After a purge",
            Self::Jms => "JMS",
            Self::Amqp => "Pipelined AMQP 1.0",
        }
    }

    /// The rows of its table. The parts without any have procedures of their own.
    pub(crate) fn workloads(self) -> impl Iterator<Item = &'static Workload> {
        let workloads = match self {
            Self::Single => SINGLE,
            Self::Replicas => REPLICAS,
            Self::Channel => CHANNEL,
            Self::Jms => JMS,
            Self::Recommended => RECOMMENDED,
            Self::Amqp => AMQP,
            Self::Deep | Self::Purge => &[],
        };
        workloads.iter()
    }
}

/// A server that takes turns, in the order of the tables' columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
#[value(rename_all = "lower")]
pub(crate) enum Name {
    FerryMq,
    Baseline,
    Artemis,
    RabbitMq,
    Redis,
    ActiveMq,
    Nats,
    Floor,
}

impl Name {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::FerryMq => "FerryMQ",
            Self::Baseline => "Baseline",
            Self::Artemis => "Artemis",
            Self::RabbitMq => "RabbitMQ",
            Self::Redis => "Redis",
            Self::ActiveMq => "ActiveMQ",
            Self::Nats => "NATS",
            Self::Floor => "Floor",
        }
    }

    pub(crate) fn is_ferrymq(self) -> bool {
        matches!(self, Self::FerryMq | Self::Baseline)
    }
}

/// The clients of a workload, and what they do.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Clients {
    Native(Load),
    Jms(JmsLoad),
}

/// A row of a table.
#[derive(Debug)]
pub(crate) struct Workload {
    /// Its name in `--workloads` and in the JSON results.
    pub(crate) key: &'static str,
    pub(crate) title: &'static str,
    pub(crate) clients: Clients,
    /// The servers that run it besides FerryMQ and the baseline.
    pub(crate) others: &'static [Name],
}

impl Workload {
    pub(crate) fn includes(&self, name: Name) -> bool {
        name.is_ferrymq() || self.others.contains(&name)
    }
}

/// The workload whose rate is compared between one copy and three.
pub(crate) const PUT_WITH_GET: &str = "put-get";

const SINGLE_NODES: &[Name] = &[Name::RabbitMq, Name::Redis, Name::Floor];
const WITH_ACTIVEMQ: &[Name] = &[Name::RabbitMq, Name::Redis, Name::ActiveMq, Name::Floor];
const CLUSTERS: &[Name] = &[Name::RabbitMq, Name::Nats];

const SINGLE: &[Workload] = &[
    Workload {
        key: "put-1024",
        title: "Put, window 1024",
        clients: Clients::Native(Load::put(1, 1024)),
        others: SINGLE_NODES,
    },
    Workload {
        key: "producers-8",
        title: "8 producers, one queue",
        clients: Clients::Native(Load::put(8, 64)),
        others: SINGLE_NODES,
    },
    Workload {
        key: "pairs-8",
        title: "8 producers, 8 consumers, 8 queues",
        clients: Clients::Native(Load::put_with_get(8, 64)),
        others: SINGLE_NODES,
    },
    Workload {
        key: "commit-100",
        title: "100 puts per commit",
        clients: Clients::Native(Load::Commit { puts: 100 }),
        others: SINGLE_NODES,
    },
    Workload {
        key: "request-1",
        title: "Request/reply, 1 client",
        clients: Clients::Native(Load::RequestReply { clients: 1 }),
        others: WITH_ACTIVEMQ,
    },
    Workload {
        key: "request-16",
        title: "Request/reply, 16 clients",
        clients: Clients::Native(Load::RequestReply { clients: 16 }),
        others: WITH_ACTIVEMQ,
    },
    Workload {
        key: "put-1m",
        title: "Put, 1 MiB, window 8",
        clients: Clients::Native(Load::Put {
            producers: 1,
            window: 8,
            way: Way::Direct,
            bytes: 1 << 20,
        }),
        others: &[Name::RabbitMq, Name::Redis, Name::Nats, Name::Floor],
    },
    Workload {
        key: PUT_WITH_GET,
        title: "Put with get",
        clients: Clients::Native(Load::put_with_get(1, 64)),
        others: &[Name::Floor],
    },
    Workload {
        key: "put-get-64k",
        title: "Put with get, 64 KiB",
        clients: Clients::Native(Load::LARGE),
        others: &[Name::Floor],
    },
];

const REPLICAS: &[Workload] = &[
    Workload {
        key: "put-1",
        title: "One put at a time",
        clients: Clients::Native(Load::put(1, 1)),
        others: CLUSTERS,
    },
    Workload {
        key: "put-64",
        title: "Put, window 64",
        clients: Clients::Native(Load::put(1, 64)),
        others: CLUSTERS,
    },
    Workload {
        key: "put-1024",
        title: "Put, window 1024",
        clients: Clients::Native(Load::put(1, 1024)),
        others: CLUSTERS,
    },
    Workload {
        key: "standby-1024",
        title: "Put through a standby, window 1024",
        clients: Clients::Native(Load::put_by(Way::Standby, 1, 1024)),
        others: &[],
    },
    Workload {
        key: "senders-64",
        title: "64 producers that wait, with `Send`",
        clients: Clients::Native(Load::put_by(Way::Send, 64, 1)),
        others: CLUSTERS,
    },
    Workload {
        key: PUT_WITH_GET,
        title: "Put with get",
        clients: Clients::Native(Load::put_with_get(1, 64)),
        others: CLUSTERS,
    },
];

const CHANNEL: &[Workload] = &[
    Workload {
        key: PUT_WITH_GET,
        title: "Put with get, window 64",
        clients: Clients::Native(Load::put_with_get(1, 64)),
        others: &[Name::RabbitMq],
    },
    Workload {
        key: "put-get-1024",
        title: "Put with get, window 1024",
        clients: Clients::Native(Load::put_with_get(1, 1024)),
        others: &[Name::RabbitMq],
    },
];

/// RabbitMQ has no transactions over AMQP 1.0.
const JMS: &[Workload] = &[
    Workload {
        key: "send-1",
        title: "Confirmed send, 1 producer",
        clients: Clients::Jms(JmsLoad::Send { producers: 1 }),
        others: &[Name::Artemis, Name::RabbitMq],
    },
    Workload {
        key: "send-16",
        title: "Confirmed send, 16 producers",
        clients: Clients::Jms(JmsLoad::Send { producers: 16 }),
        others: &[Name::Artemis, Name::RabbitMq],
    },
    Workload {
        key: "send-receive-1",
        title: "Send with receive, 1 and 1",
        clients: Clients::Jms(JmsLoad::Pairs {
            pairs: 1,
            per_commit: 0,
        }),
        others: &[Name::Artemis, Name::RabbitMq],
    },
    Workload {
        key: "send-receive-8",
        title: "Send with receive, 8 and 8",
        clients: Clients::Jms(JmsLoad::Pairs {
            pairs: 8,
            per_commit: 0,
        }),
        others: &[Name::Artemis, Name::RabbitMq],
    },
    Workload {
        key: "transactions-1",
        title: "Transactions of 1, 4 and 4",
        clients: Clients::Jms(JmsLoad::Pairs {
            pairs: 4,
            per_commit: 1,
        }),
        others: &[Name::Artemis],
    },
    Workload {
        key: "transactions-100",
        title: "Transactions of 100, 1 and 1",
        clients: Clients::Jms(JmsLoad::Pairs {
            pairs: 1,
            per_commit: 100,
        }),
        others: &[Name::Artemis],
    },
];

const RECOMMENDED: &[Workload] = &{
    const fn against_rabbitmq(workload: &Workload) -> Workload {
        let others = &[Name::RabbitMq];
        Workload {
            others,
            ..*workload
        }
    }
    [
        against_rabbitmq(&JMS[0]),
        against_rabbitmq(&JMS[1]),
        against_rabbitmq(&JMS[2]),
        against_rabbitmq(&JMS[3]),
    ]
};

const AMQP: &[Workload] = &[
    Workload {
        key: "amqp-1k",
        title: "Send, 1 KiB, window 200",
        clients: Clients::Jms(JmsLoad::Pipelined {
            window: 200,
            bytes: 1024,
        }),
        others: &[Name::Artemis],
    },
    Workload {
        key: "amqp-64k",
        title: "Send, 64 KiB, window 32",
        clients: Clients::Jms(JmsLoad::Pipelined {
            window: 32,
            bytes: 64 * 1024,
        }),
        others: &[Name::Artemis],
    },
];

/// What to measure.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// FerryMQ binary to measure [default: a release build of this checkout]
    #[arg(long, value_name = "PATH")]
    pub(crate) binary: Option<PathBuf>,
    /// A second FerryMQ binary, which takes turns too
    #[arg(long, value_name = "PATH")]
    pub(crate) baseline: Option<PathBuf>,
    /// Runs of each workload; the median is reported
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = value_parser!(u16).range(1..))]
    pub(crate) runs: u16,
    /// Length of a run, 0.01 to 60; the warm-up scales with it
    #[arg(long = "seconds", value_name = "S", default_value = "1", value_parser = seconds)]
    pub(crate) length: Duration,
    /// Parts to run [default: all]
    #[arg(long, value_name = "PART,...", value_delimiter = ',')]
    only: Vec<Part>,
    /// Servers to run [default: all]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    brokers: Vec<Name>,
    /// Workloads to run, which leaves out the parts deep and purge [default: all]
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = workload_keys())]
    workloads: Vec<String>,
    /// Depths of the part deep
    #[arg(
        long,
        value_name = "N,...",
        value_delimiter = ',',
        default_value = "100000,1000000"
    )]
    #[arg(value_parser = depth)]
    pub(crate) depths: Vec<usize>,
    /// Messages that the part purge deletes
    #[arg(long, value_name = "N", default_value = "440000", value_parser = depth)]
    pub(crate) purged: usize,
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text
        .parse::<f64>()
        .ok()
        .filter(|s| (0.01..=60.0).contains(s));
    (seconds.map(Duration::from_secs_f64)).ok_or("give a number from 0.01 to 60")
}

fn depth(text: &str) -> Result<usize, &'static str> {
    let depth = text.parse::<usize>().ok();
    (depth.filter(|depth| (100..=100_000_000).contains(depth)))
        .ok_or("give a number from 100 to 100000000")
}

fn workload_keys() -> PossibleValuesParser {
    let all = Part::value_variants().iter().flat_map(|it| it.workloads());
    PossibleValuesParser::new(all.map(|workload| workload.key).collect::<BTreeSet<_>>())
}

fn selects<T: PartialEq>(filter: &[T], item: &T) -> bool {
    filter.is_empty() || filter.contains(item)
}

impl Options {
    /// The parts that have something to run.
    pub(crate) fn parts(&self) -> Vec<Part> {
        let all = Part::value_variants().iter().copied();
        all.filter(|part| selects(&self.only, part) && !self.servers(*part).is_empty())
            .collect()
    }

    pub(crate) fn workloads(&self, part: Part) -> Vec<&'static Workload> {
        let is_selected = |workload: &&Workload| selects(&self.workloads, &workload.key.to_owned());
        part.workloads().filter(is_selected).collect()
    }

    /// The servers that have something to run in `part`.
    pub(crate) fn servers(&self, part: Part) -> Vec<Name> {
        let takes_part = |name: &Name| match part {
            Part::Deep | Part::Purge => name.is_ferrymq() && self.workloads.is_empty(),
            _ => self.workloads(part).iter().any(|w| w.includes(*name)),
        };
        let all = Name::value_variants().iter().copied();
        all.filter(|name| *name != Name::Baseline || self.baseline.is_some())
            .filter(|name| selects(&self.brokers, name))
            .filter(takes_part)
            .collect()
    }

    /// Refuses a selection that names something which would not run.
    pub(crate) fn check(&self) -> Result<(), String> {
        let parts = self.parts();
        let runs = |name: Name| parts.iter().any(|part| self.servers(*part).contains(&name));
        let has_workload = |key: &str| {
            let is_run = |part: &Part, workload: &Workload| {
                workload.key == key && self.servers(*part).iter().any(|n| workload.includes(*n))
            };
            (parts.iter()).any(|part| part.workloads().any(|workload| is_run(part, workload)))
        };
        if self.brokers.contains(&Name::Baseline) && self.baseline.is_none() {
            return Err("--brokers baseline needs --baseline PATH".to_owned());
        }
        let baseline = self.baseline.as_ref().map(|_| Name::Baseline);
        let mut names = self.brokers.iter().copied().chain(baseline);
        let part = self.only.iter().find(|part| !parts.contains(part));
        let unused = (part.map(|part| part.title()))
            .or_else(|| names.find(|name| !runs(*name)).map(Name::title))
            .or_else(|| (self.workloads.iter().map(String::as_str)).find(|key| !has_workload(key)));
        unused.map_or(Ok(()), |unused| {
            Err(format!(
                "nothing would run for \"{unused}\"; widen --only, --brokers or --workloads"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn options(words: &str) -> Options {
        let words = ["compare"].into_iter().chain(words.split_whitespace());
        crate::Arguments::try_parse_from(words).unwrap().options
    }

    #[test]
    fn filters_leave_only_the_parts_and_servers_that_have_work() {
        assert_eq!(options("").parts(), Part::value_variants());
        assert_eq!(
            options("--brokers nats").parts(),
            [Part::Single, Part::Replicas]
        );
        assert_eq!(
            options("--brokers artemis").parts(),
            [Part::Jms, Part::Amqp]
        );
        let commit = options("--workloads commit-100 --baseline old");
        assert_eq!(commit.parts(), [Part::Single]);
        let names = commit.servers(Part::Single);
        assert_eq!(
            names.into_iter().map(Name::title).collect::<Vec<_>>(),
            ["FerryMQ", "Baseline", "RabbitMQ", "Redis", "Floor"]
        );
        assert_eq!(commit.check(), Ok(()));
    }

    #[test]
    fn a_selection_without_effect_is_refused() {
        for (words, named) in [
            ("--only deep --workloads put-1", "Deep queues"),
            ("--only channel --brokers ferrymq,nats", "NATS"),
            ("--only single --workloads put-1,put-1024", "put-1"),
            ("--brokers ferrymq --baseline old", "Baseline"),
            ("--brokers baseline", "--baseline"),
        ] {
            let problem = options(words).check().unwrap_err();
            assert!(problem.contains(named), "{words}: {problem}");
        }
    }
}
