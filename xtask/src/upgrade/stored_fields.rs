//! Undo state and refusals on QM1, written before, during and after an upgrade to command version 13, which gives them fields.

use ferrymq_launcher::Process;
use serde_json::Value;

use super::cluster::{NODES, Origin, Release, eventually};
use super::expect;

/// `Sent.job` of the envelope in which release 0.2.0 stores undo state.
const ENVELOPE: &[u8] = b"\x08\xff\xff\xff\xff\x0f";

/// A `Refusal` with its channel and user.
const REFUSAL: &[u8] = b"\x0a\x0aQM2.TO.QM1\x12\x0bferrymq-mca";

pub(super) struct StoredFields<'a> {
    old: Release<'a>,
    origin: Origin,
    samples: Vec<Sample>,
}

/// A message that was moved away from `queue`, and a dead letter that was refused for it.
struct Sample {
    queue: &'static str,
    operation: String,
    before_move: String,
}

impl<'a> StoredFields<'a> {
    /// `None` except for release 0.2.0: earlier ones store neither, and later ones have the fields.
    pub(super) fn write_before(old: Release<'a>, origin: Origin) -> Result<Option<Self>, String> {
        if !old.run("--version")?.contains(" 0.2.0") {
            return Ok(None);
        }
        let mut fields = Self {
            old,
            origin,
            samples: Vec::new(),
        };
        fields.samples.push(fields.write("BEFORE", false)?);
        Ok(Some(fields))
    }

    /// Writes a sample while the upgrade is not confirmed, and uses it after the `downgrade`.
    pub(super) fn check_across(
        &self,
        downgrade: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let sample = self.write("UNCONFIRMED", false)?;
        downgrade()?;
        self.check(&sample)
    }

    /// Only node 1 is upgraded. A replica of the old release must be able to use what it writes.
    pub(super) fn write_during(&mut self) -> Result<(), String> {
        self.activate(1)?;
        self.samples.push(self.write("DURING", false)?);
        let mixed = self.write("MIXED", false)?;
        self.activate(2)?;
        self.check(&mixed)?;
        self.check_formats(false)
    }

    pub(super) fn write_after(&mut self) -> Result<(), String> {
        eventually(|| self.check_formats(true))?;
        self.activate(1)?;
        self.samples.push(self.write("AFTER", true)?);
        Ok(())
    }

    /// Kills node 1, and uses every sample after the failover or, with a single copy, the restart.
    pub(super) fn check_after_crash(
        &self,
        new: Release<'_>,
        node: &mut Process,
    ) -> Result<(), String> {
        let wait_for_qm1 =
            || eventually(|| self.old.mqsc(2, 1, "ALTER QLOCAL(AFTER) MAXDEPTH(10)"));
        node.kill();
        if self.origin.is_replicated() {
            wait_for_qm1()?;
        }
        *node = new.serve(1)?;
        eventually(|| self.old.admin(1, "cluster health"))?;
        wait_for_qm1()?;
        self.samples
            .iter()
            .try_for_each(|sample| self.check(sample))
    }

    /// The nodes have stopped.
    pub(super) fn check_downgrade_refused(&self) -> Result<(), String> {
        for n in NODES {
            if self.old.has_logged(n, "FMQ9853W") {
                return Err(format!("node {n} has rebuilt a replica; see its log"));
            }
            let (Ok(said) | Err(said)) = self.old.run(&format!("store check node{n}/data"));
            expect(&said, "use the newer release")?;
            let mut node = self.old.serve(n)?;
            if eventually(|| node.exited())?.success()
                || !self.old.has_logged(n, "use the newer release")
            {
                return Err(format!(
                    "the old release did not refuse node {n}; see its log"
                ));
            }
        }
        eprintln!(
            "xtask: undo state and refusals work in both forms; the old release refuses the stores"
        );
        Ok(())
    }

    fn write(&self, queue: &'static str, has_fields: bool) -> Result<Sample, String> {
        let run = |arguments: String| self.old.operate(1, &arguments);
        for name in [queue, &format!("{queue}.PARKED")] {
            self.old
                .mqsc(1, 1, &format!("DEFINE QLOCAL({name}) DEFPSIST(YES)"))?;
        }
        run(format!("put {queue} kept --count 2"))?;
        run(format!("get {queue} --rollback"))?;
        let before_move = run(format!("browse {queue} -o ndjson"))?;
        run(format!("dlq move {queue} {queue}.PARKED --first 1 --yes"))?;
        let moved = self.export(&format!("{queue}.PARKED"))?;

        self.authorize(queue, "NONE")?;
        self.old
            .operate(2, &format!("put {queue}@QM1 refused --persistent"))?;
        let refused = eventually(|| self.export(&format!("DEAD.LETTER.QUEUE --origin {queue}")))?;
        if record_has(&moved, ENVELOPE) == has_fields || record_has(&refused, REFUSAL) != has_fields
        {
            return Err(format!(
                "{queue}: stored in the wrong form:\n{moved}\n{refused}"
            ));
        }
        let operation = moved["operation"].as_str().unwrap_or_default().to_owned();
        Ok(Sample {
            queue,
            operation,
            before_move,
        })
    }

    /// The undo restores the position and backout count. The retry succeeds only once the channel's user has the authority.
    fn check(&self, sample: &Sample) -> Result<(), String> {
        let (queue, run) = (sample.queue, |arguments: &str| {
            self.old.operate(1, arguments)
        });
        let browse = format!("browse {queue} -o ndjson");
        run(&format!("dlq undo {} --yes", sample.operation))?;
        expect(&run(&browse)?, &sample.before_move)?;
        let retry = format!("dlq retry DEAD.LETTER.QUEUE --origin {queue} --yes");
        expect(&run(&retry).err().unwrap_or_default(), "2035")?;
        self.authorize(queue, "PUT,SETALL")?;
        run(&retry)?;
        expect(&run(&browse)?, "refused")
    }

    fn authorize(&self, queue: &str, authorities: &str) -> Result<String, String> {
        let record = format!("PROFILE({queue}) OBJTYPE(QUEUE) PRINCIPAL('ferrymq-mca')");
        self.old.mqsc(
            1,
            1,
            &format!("SET AUTHREC {record} AUTHADD({authorities})"),
        )
    }

    fn export(&self, selection: &str) -> Result<Value, String> {
        serde_json::from_str(&self.old.operate(1, &format!("dlq export {selection}"))?)
            .map_err(|error| format!("expected one message on {selection}: {error}"))
    }

    fn activate(&self, node: usize) -> Result<(), String> {
        if self.origin.is_replicated() {
            self.old.admin(1, "replica status --wait")?;
            self.old
                .admin(1, &format!("replica switch QM1 --to node{node}"))?;
        }
        Ok(())
    }

    /// Release 0.2.0 reads the journal formats 1 and 2.
    fn check_formats(&self, is_raised: bool) -> Result<(), String> {
        for node in self.origin.nodes_of(1) {
            let file = format!("node{node}/data/qmgrs/QM1/journal/journal.meta");
            let format = self.old.read(&file)?[8];
            if (format > 2) != is_raised {
                return Err(format!("{file} has the unexpected format {format}"));
            }
        }
        Ok(())
    }
}

/// Whether the stored row of an exported message, which is in base64, contains `part`.
fn record_has(exported: &Value, part: &[u8]) -> bool {
    const DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let text = exported["record"].as_str().unwrap_or_default();
    let digits = text.chars().filter_map(|digit| DIGITS.find(digit));
    let bits = String::from_iter(digits.map(|digit| format!("{digit:06b}")));
    bits.contains(&String::from_iter(
        part.iter().map(|byte| format!("{byte:08b}")),
    ))
}
