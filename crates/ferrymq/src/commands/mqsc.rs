//! `ferrymq mqsc`: scripts, single commands, a shell.

mod editor;
mod postponed;
mod shell;

use std::collections::VecDeque;

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::{DisplayedObject, RunMqscResponse};
use ferrymq_conversion::text_file::Syntax;
use ferrymq_mqsc::{Answer, Place, Report, ScriptError, ScriptReader, Statement, parse};
use ferrymq_operations::{COMMANDS_TOGETHER_MAX, Operations as _};
use ferrymq_scripts::{FailureRule, RunOrder};
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::sync::mpsc;

use crate::cli::MqscArgs;
use crate::commands::seen::Seen;
use crate::commands::sugar::succeeded;
use crate::failure::Failure;
use crate::input;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::document;
use crate::text_input::{read_text, script_parts};
use postponed::Postponed;

/// The name of the queue manager in the report if nobody said it.
const UNNAMED: &str = "(default)";

/// A context with this label makes the shell ask before it destroys.
const PRODUCTION: &str = "prod";

#[derive(Debug, Serialize)]
struct CommandDocument {
    command: String,
    mqcc: u32,
    mqrc: u32,
    reason: Option<&'static str>,
    syntax_error: bool,
    lines: Vec<String>,
    objects: Vec<Map<String, Value>>,
}

/// Where the lines of the script come from.
enum Lines {
    Given(std::vec::IntoIter<String>),
    Stdin(mpsc::Receiver<Result<String, Failure>>),
}

/// Parts of a pipe that are read ahead at most, so that definitions can be made together.
const PARTS_AHEAD_MAX: usize = 16;

/// Bytes of commands that are sent together.
const BYTES_TOGETHER_MAX: usize = 1024 * 1024;

impl Lines {
    fn may_have_more(&self) -> bool {
        match self {
            Self::Given(lines) => lines.len() > 0,
            Self::Stdin(lines) => !(lines.is_closed() && lines.is_empty()),
        }
    }

    /// The next lines, as many as are there. None at the end.
    async fn some(&mut self) -> Result<Vec<String>, Failure> {
        let lines = match self {
            // The check of a command may depend on any later one.
            Self::Given(lines) => return Ok(lines.collect()),
            Self::Stdin(lines) => lines,
        };
        // It takes only what has arrived, because the writer may be waiting for an answer.
        let (mut parts, mut some) = (Vec::new(), Vec::new());
        lines.recv_many(&mut parts, PARTS_AHEAD_MAX).await;
        for part in parts {
            some.extend(part?.lines().map(str::to_owned));
        }
        Ok(some)
    }
}

pub(crate) async fn run(invocation: &mut Invocation, args: MqscArgs) -> Result<(), Failure> {
    if let Some(name) = args.queue_manager {
        invocation.options.queue_manager = Some(name.into());
    }
    let is_script = args.execute.is_empty();
    let is_shell = args.file.is_none() && args.execute.is_empty() && input::is_terminal();
    let lines = match &args.file {
        Some(path) => {
            let text = read_text(path, Syntax::Script).map_err(could_not_run)?;
            Lines::Given(Vec::from_iter(text.lines().map(str::to_owned)).into_iter())
        }
        None if !args.execute.is_empty() => Lines::Given(args.execute.into_iter()),
        // A person's lines are read one by one, by the shell.
        None if is_shell => Lines::Given(Vec::new().into_iter()),
        None => Lines::Stdin(script_parts(PARTS_AHEAD_MAX)),
    };
    let check_only = invocation.options.verbose && !is_shell;
    let connected = if check_only {
        None
    } else {
        // A missing context or a wrong address is a usage error as for every command.
        match invocation.connect(Retry::Yes).await {
            Ok(connected) => Some(connected),
            Err(failure @ Failure::Usage(_)) => return Err(failure),
            Err(failure) => return Err(could_not_run(failure)),
        }
    };
    let mut script = Script {
        reader: ScriptReader::new(),
        report: Report::new(&name(invocation, connected.as_ref())),
        connected,
        commands: Vec::new(),
        upcoming: VecDeque::new(),
        ahead: VecDeque::new(),
        rule: FailureRule::default(),
        ended: false,
        is_shell,
        seen: Seen::default(),
        shows_json: false,
        numbers_lines: is_script && !is_shell,
    };
    if is_shell {
        shell::run(invocation, &mut script).await
    } else {
        whole(invocation, &mut script, lines).await
    }
}

fn could_not_run(failure: Failure) -> Failure {
    Failure::ScriptNotRun(Box::new(failure))
}

fn name(invocation: &Invocation, connected: Option<&Connected>) -> String {
    let said = connected
        .and_then(Connected::queue_manager_if_said)
        .map(str::to_owned);
    said.or_else(|| invocation.options.queue_manager_name())
        .unwrap_or_else(|| UNNAMED.to_owned())
}

struct Script {
    reader: ScriptReader,
    report: Report,
    /// None if commands are checked and not run.
    connected: Option<Connected>,
    commands: Vec<CommandDocument>,
    /// Commands that were read and have not had their turn.
    upcoming: VecDeque<String>,
    /// Answers to the first of them.
    ahead: VecDeque<RunMqscResponse>,
    rule: FailureRule,
    /// `END` was read.
    ended: bool,
    /// Whether a person types: nothing is gathered for a report then.
    is_shell: bool,
    /// What that person has seen of the definitions.
    seen: Seen,
    /// Whether that person wants answers as JSON.
    shows_json: bool,
    /// Whether an error names its line: somebody has to find it.
    numbers_lines: bool,
}

/// Runs a script and prints its report.
async fn whole(
    invocation: &mut Invocation,
    script: &mut Script,
    mut lines: Lines,
) -> Result<(), Failure> {
    let is_text = invocation.output.is_text();
    let only_failures = invocation.options.quiet;
    if only_failures {
        script.report.take();
    }
    let (mut read, mut postponed) = (VecDeque::new(), Postponed::default());
    while !script.ended {
        if read.is_empty() {
            if !script.commands.is_empty() && lines.may_have_more() {
                // The writer may be waiting for the answers. A reader that has left does not end the script here.
                drop(invocation.output.flush());
            }
            for line in lines.some().await? {
                let fed = script.reader.feed(&line);
                let commands = fed.commands.iter().flatten().cloned();
                script.upcoming.extend(commands);
                read.push_back((line, fed, script.reader.is_continued()));
            }
            if let Some(end) = script.upcoming.iter().position(|it| is_end(it)) {
                script.upcoming.truncate(end);
            }
            if script.connected.is_some() {
                postponed.arrange(&mut script.upcoming);
            }
        }
        let Some((line, fed, is_continued)) = read.pop_front() else {
            break;
        };
        script.report.echo(fed.number, &line);
        let nothing_ended = fed.commands.is_empty();
        for (command, place) in fed.commands.into_iter().zip(fed.places) {
            let mut next = postponed.pass(command, place, script.upcoming.front());
            if next.is_none() && !only_failures {
                script.report.remark(RunOrder::REMARK);
            } else if next.is_none() {
                script.report.take();
            }
            while let Some((command, place)) = next {
                let done =
                    script
                        .perform(invocation, command, &place)
                        .await
                        .map_err(|failure| {
                            if script.commands.is_empty() {
                                could_not_run(failure)
                            } else {
                                failure
                            }
                        })?;
                if only_failures {
                    let lines = script.report.take();
                    if is_text && !done {
                        invocation.output.lines(lines)?;
                    }
                }
                next = postponed.resume(script.upcoming.front(), &mut script.report);
            }
            if script.ended {
                break;
            }
        }
        // With -q an echo waits for its command to fail.
        if only_failures && nothing_ended && !is_continued {
            script.report.take();
        }
        if is_text && !(only_failures && is_continued) {
            invocation.output.lines(script.report.take())?;
        }
    }
    if let Err(error) = script.reader.finish() {
        script.answer(String::new(), &Answer::script(error));
    }
    if !only_failures {
        script.report.closing();
    }
    if is_text {
        invocation.output.lines(script.report.take())?;
    } else {
        let commands = postponed.into_written_order(core::mem::take(&mut script.commands));
        invocation.output.document(&document! {
            qmgr: invocation.options.queue_manager_name(),
            commands: &commands,
            failed: commands.iter().filter(|it| it.mqcc != 0).count(),
            exit: script.report.return_code(),
        })?;
    }
    match script.report.return_code() {
        0 => Ok(()),
        _ => Err(Failure::SomeCommandsFailed),
    }
}

fn is_end(command: &str) -> bool {
    !command.contains('(') && matches!(parse(command), Ok(Statement::End))
}

/// Whether a command defines something, and can be made together with others.
const fn defines(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Define { .. }
            | Statement::Alter { .. }
            | Statement::AlterQueueManager { .. }
            | Statement::SetChannelRule { .. }
            | Statement::ChangeAuthorities { .. }
    )
}

/// Whether a command removes messages, or settles what only a person can judge.
fn destroys(command: &str) -> bool {
    let mut words = command
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|w| !w.is_empty());
    let verb = words.next().unwrap_or_default().to_ascii_uppercase();
    match verb.as_str() {
        "CLEAR" | "MOVE" | "RESET" | "RESOLVE" => true,
        "DELETE" => words.any(|word| word.eq_ignore_ascii_case("PURGE")),
        _ => false,
    }
}

/// Adds which line of the input has the word that is wrong, before the blank line that ends the answer.
fn name_line(answer: &mut Vec<String>, line: Option<u64>) {
    if let Some(line) = line {
        let end = answer.len().saturating_sub(1);
        answer.insert(end, format!("Line {line} of the input."));
    }
}

impl Script {
    /// Runs, or checks, one command. Returns whether it was done.
    async fn perform(
        &mut self,
        invocation: &mut Invocation,
        command: Result<String, ScriptError>,
        place: &Place,
    ) -> Result<bool, Failure> {
        let command = match command {
            Ok(command) => command,
            Err(error) => {
                self.answer(String::new(), &Answer::script(error));
                return Ok(false);
            }
        };
        self.upcoming.pop_front();
        if let Some(response) = self.ahead.pop_front() {
            return Ok(self.keep(command, &response));
        }
        if let Some(refusal) = self.rule.refusal(&command) {
            self.answer(command, &refusal);
            return Ok(false);
        }
        let parsed = parse(&command);
        let wrong_line = match &parsed {
            Ok(Statement::End) => {
                self.ended = true;
                return Ok(true);
            }
            Ok(statement)
                if defines(statement)
                    && self.connected.is_some()
                    && !self.is_shell
                    && self.rule.is_clear() =>
            {
                let response = self.define(invocation, &command).await?;
                return Ok(self.keep(command, &response));
            }
            Err(error) => {
                let line = place.line_of(error.position);
                let line = Some(line).filter(|_| self.numbers_lines);
                if self.connected.is_none() {
                    let mut answer = Answer::syntax(&command, error);
                    name_line(&mut answer.lines, line);
                    self.answer(command, &answer);
                    return Ok(false);
                }
                line
            }
            // What is valid is for the queue manager to say.
            Ok(_) => None,
        };
        let Some(connected) = &self.connected else {
            return Ok(self.keep(command, &RunMqscResponse::default()));
        };
        // A script is based on what is there when it is run, a person's command on what they were shown.
        let typed = parsed.as_ref().ok().filter(|_| self.is_shell);
        let seen = typed.and_then(|statement| self.seen.before(statement));
        let mut response = invocation
            .client_for_one(connected)
            .admin()
            .run_mqsc_having_seen(&connected.queue_manager(), &command, seen)
            .await?;
        if let Some(statement) = typed {
            self.seen.note(statement, &response);
        }
        name_line(&mut response.lines, wrong_line);
        Ok(self.keep(command, &response))
    }

    /// Makes a definition, and with it those that follow it, whose answers are kept for their turn.
    async fn define(
        &mut self,
        invocation: &Invocation,
        command: &str,
    ) -> Result<RunMqscResponse, Failure> {
        let connected = self.connected.as_ref();
        let connected = connected.ok_or_else(|| Failure::System("not connected".to_owned()))?;
        let mut bytes = command.len();
        let following = self.upcoming.iter().take_while(|next| {
            bytes = bytes.saturating_add(next.len());
            bytes <= BYTES_TOGETHER_MAX && parse(next).is_ok_and(|next| defines(&next))
        });
        let together = core::iter::once(command).chain(following.map(String::as_str));
        let together = together.take(COMMANDS_TOGETHER_MAX).map(str::to_owned);
        let together: Vec<String> = together.collect();
        let client = invocation.client_for_one(connected);
        let queue_manager = connected.queue_manager();
        let admin = client.admin();
        let answers = admin.run_mqsc_commands(&queue_manager, together);
        self.ahead = Box::pin(answers).await?.into();
        let first = self.ahead.pop_front();
        first.ok_or(Failure::Call(ClientError::UnexpectedAnswer))
    }

    fn answer(&mut self, command: String, answer: &Answer) {
        let response = RunMqscResponse {
            lines: answer.lines.clone(),
            completion_code: if answer.is_done() { 0 } else { 2 },
            reason: answer.reason.get(),
            syntax_error: answer.syntax_error,
            objects: Vec::new(),
            seen: answer.seen,
        };
        self.keep(command, &response);
    }

    /// Adds an answer to the report. Returns whether the command was done.
    fn keep(&mut self, command: String, response: &RunMqscResponse) -> bool {
        let reason = ferrymq_types::ReasonCode::new(response.reason);
        // A person sees each answer before the next command.
        if self.connected.is_some() && !self.is_shell {
            self.rule
                .note(&command, reason, &response.lines, &self.upcoming);
        }
        let failed = response.reason != 0 || response.completion_code == 2;
        self.report
            .lines(&response.lines, response.syntax_error, failed);
        if self.is_shell && !self.shows_json {
            return succeeded(response);
        }
        self.commands.push(CommandDocument {
            command: ferrymq_mqsc::without_secrets(&command).0,
            mqcc: response.completion_code,
            mqrc: response.reason,
            reason: (response.reason != 0).then(|| reason.name()).flatten(),
            syntax_error: response.syntax_error,
            lines: response.lines.clone(),
            objects: response.objects.iter().map(object).collect(),
        });
        succeeded(response)
    }
}

/// A displayed object with its keywords in lower case. A word that stands alone is true.
fn object(object: &DisplayedObject) -> Map<String, Value> {
    let attribute = |a: &ferrymq_client::admin_wire::Attribute| {
        let value = match &a.value {
            None => Value::Bool(true),
            Some(text) => match text.parse::<i64>() {
                Ok(number) if a.number => Value::from(number),
                Ok(_) | Err(_) => Value::from(text.trim_end()),
            },
        };
        (a.keyword.to_ascii_lowercase(), value)
    };
    object.attributes.iter().map(attribute).collect()
}

#[cfg(test)]
mod tests {
    use ferrymq_client::admin_wire::Attribute;

    use super::*;

    #[test]
    fn commands_that_destroy_are_known() {
        for command in [
            "CLEAR QLOCAL(A)",
            "clear ql(A)",
            " RESET CHANNEL(X)",
            "RESOLVE CHANNEL(X) ACTION(COMMIT)",
            "DELETE QLOCAL(A) PURGE",
        ] {
            assert!(destroys(command), "{command}");
        }
        for command in [
            "DELETE QLOCAL(A)",
            "DISPLAY QLOCAL(CLEAR)",
            "",
            "ALTER QMGR DESCR('PURGE')",
        ] {
            assert!(!destroys(command), "{command}");
        }
    }

    #[test]
    fn displayed_attributes_keep_their_kind() {
        let attribute = |keyword: &str, value: Option<&str>, number| Attribute {
            keyword: keyword.to_owned(),
            value: value.map(str::to_owned),
            number,
        };
        let displayed = DisplayedObject {
            heading: "AMQ8409I: Display Queue details.".into(),
            attributes: vec![
                attribute("QUEUE", Some("1"), false),
                attribute("CURDEPTH", Some("1"), true),
                attribute("SHARE", None, false),
                attribute("DESCR", Some(" "), false),
            ],
        };
        let json = Value::Object(object(&displayed));
        assert_eq!(json["queue"], "1");
        assert_eq!(json["curdepth"], 1);
        assert_eq!(json["share"], true);
        assert_eq!(json["descr"], "");
    }
}
