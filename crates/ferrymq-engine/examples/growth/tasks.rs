//! The periodic tasks of the server crates. The test finds the timers in their source, and fails on one that is not listed here.

use crate::Table;
use crate::rig::Dimension::{self, Connections, Consumers, Queues, Selectors, Subscriptions};

/// The function with the timer, the inputs that a round gives the engine, and the dimensions that a round passes over by itself.
/// That work is not counted. It must run on a blocking thread or yield between pages, and hold no lock for longer than a page.
const TASKS: &[(&str, &[&str], &[Dimension])] = &[
    ("amqp/group::announce", &[], &[]),
    ("amqp/group::draining", &["Request::HomeUse"], &[]),
    (
        "balancing::run",
        &["Request::OpenQueues"],
        &[Consumers, Selectors, Connections],
    ),
    ("channels/locator::takeover", &[], &[]),
    ("commands/receivers::maintain", &[], &[]),
    ("connections/reload::run", &[], &[]),
    (
        "dynamic_queues::rename_hidden",
        &["Request::RenameHiddenQueues"],
        &[],
    ),
    ("engine_thread::submit", &["Input::SpaceChanged"], &[]),
    ("engine_thread::wait", &["Input::Ticked"], &[]),
    ("events::run", &[], &[]),
    (
        "homes/upkeep::run",
        &["Request::OpenQueues", "Request::HomeUse"],
        &[Consumers, Selectors, Subscriptions, Queues, Connections],
    ),
    ("memory/mod::watch", &[], &[]),
    (
        "home_transfer::run",
        &[
            "Request::HomeUse",
            "Request::FlushPaused",
            "Request::SendQueue",
        ],
        &[Queues],
    ),
    ("node/description::publish", &[], &[]),
    ("node/health::report_until_shutdown", &[], &[]),
    ("node/keys::follow", &[], &[]),
    ("node/monitor::watch_machine", &[], &[]),
    ("node/monitor::watch_members", &[], &[]),
    ("node/recheck::run", &[], &[Connections]),
    ("queue_managers/supervisor::supervise", &[], &[]),
    ("replication/definitions::report_lag", &[], &[]),
    ("replication/other_groups::follow", &[], &[]),
    ("replication/placement::start_replicas", &[], &[]),
    ("replication/roles::hand_over_when_sick", &[], &[]),
    ("replication/roles::publish", &[], &[]),
    ("replication/roles::repairable_damage", &[], &[]),
    ("replication/roles::wanted_successor", &[], &[]),
    ("security::maintain_files", &[], &[]),
    ("security/tokens::follow_provider", &[], &[]),
    ("statistics::run", &["Input::PublishEvent"], &[]),
    (
        "subscriptions/arrivals::run",
        &["Request::ListEnded", "Request::ForgetEnded"],
        &[],
    ),
    (
        "subscriptions/merge::run",
        &["Request::StraySubscriptions", "Request::Unexchanged"],
        &[],
    ),
    (
        "subscriptions/promises::renew",
        &[
            "Request::WatchTopics",
            "Request::MakePromise",
            "Request::TrustPromise",
        ],
        &[],
    ),
];

/// For each task, the dearest of its inputs.
pub(crate) fn rows(inputs: &Table) -> Table {
    let mut table = Table::new();
    for (task, sent, _) in TASKS {
        let row = table.entry((*task).to_owned()).or_default();
        for input in *sent {
            for (kept, cost) in row
                .as_flattened_mut()
                .iter_mut()
                .zip(inputs[*input].as_flattened())
            {
                (kept.entries, kept.time) =
                    (kept.entries.max(cost.entries), kept.time.max(cost.time));
                kept.steps = kept.steps.max(cost.steps);
            }
        }
    }
    table
}

pub(crate) fn print_own_work() {
    println!(
        "\nNot measured: the dimensions that a task passes over in pages, or on a background thread"
    );
    for (task, _, dimensions) in TASKS.iter().filter(|it| !it.2.is_empty()) {
        println!("{task:48}{dimensions:?}");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::TASKS;

    /// Functions whose timer is a deadline, a retry, or a wait within one operation or connection.
    const WAITS: &str = "
        migrate::wait_for_command_version
        amqp/driver::poll_move amqp/driver::poll_pause amqp/repeats::search amqp/wire::answer_first_declares amqp/wire::close amqp/wire::new
        application/session::ask autoconfig/runner::pause backup/freshness::catch_up_replica backup/mod::pace
        backup/participant::pin backup/prepared::keep channels/initiator/commands::wait_if_stopping channels/locator::until_active
        channels/receiver_task::memory_poll channels/receiver_task::send_requests
        channels/saved_state::keep_current channels/saved_state::shut_down channels/waits::next_timer channels/waits::reached
        queue_managers/closed_objects::close_in_engine queue_managers/closed_objects::start_timer dynamic_queues::before_creation
        engine_thread/handle::reserve engine_thread/reads::patiently engine_thread/sync_delay::receive_before
        engine_thread/unstored::write_batch events::over homes/claims::await_change host::catch_up host::pause
        logging/buffer::write_line network::shared_connection network_thread::serve
        node/hosting::propose queue_managers/fence::fence_objects queue_managers::wait_channels
        replication/copies::local replication/definitions::check_successor replication/failover_wait::wait_for_active
        replication/mod::check_recovery replication/mod::next_poll replication/placement::replicate_configured
        replication/replica_task::wait security/call::wait_before_answer security/gateway::sign_in security/gateway::sign_in_with_code
        application/receipts::receive relay::follow relay::open
        services/balancing::next_move services/discovery::locate services/dlq/failover::next services/dlq/pages::wait
        grpc/session::read services/placement/create::wait_until services/placement/hand_over::hand_over
        services/placement/leftovers::final_depth services/placement/moves::wait_settled
        services/placement/survey::layout services/placement::pause services/replication::until_serving
        services/placement/temporary::check_backlogs sessions/evacuation::wait
        engine_thread/reads::decrypt node/keys::use_first services/keys::start_using
        replication/sites::confirm replication/transport::definitions_for
        services/placement/site_switch::wait_for_site services/site_recovery::continue_here services/site_recovery::run
        sessions::dismiss store_format::follow_command_version subscriptions/joining::run subscriptions/merge::wait_for_turn
        subscriptions/promises::withdraw_from subscriptions/transfer::disconnect_users";

    fn has_timer(function: &str) -> bool {
        let has = |words: &[&str]| words.iter().any(|word| function.contains(word));
        has(&[
            "sleep(",
            "sleep_until(",
            "time::interval",
            "next_beat(",
            "next_poll(",
            ".wait_for(&mut",
            ".pause().await",
        ]) || (has(&["loop {", "  while "]) && has(&["timeout(", "timeout_at("]))
    }

    fn find_timers(directory: &Path, prefix: &str, found: &mut BTreeSet<String>) {
        for entry in directory.read_dir().unwrap() {
            let path = entry.unwrap().path();
            let module = format!("{prefix}{}", path.file_stem().unwrap().display());
            if module.contains("tests") {
                continue;
            }
            if path.is_dir() {
                find_timers(&path, &format!("{module}/"), found);
            } else if path.extension().is_some_and(|it| it == "rs") {
                let source = std::fs::read_to_string(path).unwrap();
                let functions = source
                    .split("mod tests {")
                    .next()
                    .unwrap()
                    .split("fn ")
                    .skip(1);
                for function in functions.filter(|it| has_timer(it)) {
                    let name = function.split(['(', '<']).next().unwrap();
                    found.insert(format!("{module}::{name}"));
                }
            }
        }
    }

    #[test]
    fn every_periodic_task_has_a_row() {
        let mut found = BTreeSet::new();
        for name in ["runtime", "cluster", "messaging", "admin", "node"] {
            let sources = format!("../ferrymq-{name}/src");
            find_timers(Path::new(&sources), "", &mut found);
        }
        for listed in TASKS.iter().map(|it| it.0).chain(WAITS.split_whitespace()) {
            assert!(found.remove(listed), "{listed} has no timer any more");
        }
        assert!(
            found.is_empty(),
            "add {found:?} to TASKS, or to WAITS if it is not periodic"
        );
    }
}
