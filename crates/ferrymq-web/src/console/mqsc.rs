//! The MQSC box.

use ferrymq_mqsc::{ScriptReader, without_secrets};
use ferrymq_operations::Operations as _;

use super::page::Page;
use super::ui::{self, Field, Html, Tone};
use super::visit::Visit;
use crate::error::{Error, Result};

const COMMANDS_MAX: usize = 200;
/// Lines shown of one command's report.
const LINES_MAX: usize = 2000;

pub(super) async fn show(visit: Visit) -> Page {
    page(&visit, visit.params.raw("script"), Html::default())
}

pub(super) async fn run(visit: Visit) -> Page {
    let script = visit.params.raw("script");
    // The page shows the script again, so that it can be edited.
    let has_secrets = !without_secrets(script).1.is_empty();
    let kept = if has_secrets { "" } else { script };
    let commands = match commands(script) {
        Ok(commands) => commands,
        Err(error) => return page(&visit, kept, ui::error_notice(&error)),
    };
    let mut output = Html::default();
    for command in commands {
        let title = ui::format::shorten(&without_secrets(&command).0, 110);
        let mut report = match visit.client().run_mqsc(visit.qmgr(), &command).await {
            Ok(report) => report,
            Err(error) => {
                output +=
                    ui::error_notice(&error) + ui::note(format!("The script stopped at: {title}"));
                break;
            }
        };
        let cut = ui::note(format!(
            "Showing {LINES_MAX} of {} lines. Use a narrower name, or the ferrymq mqsc command.",
            report.lines.len()
        ))
        .only_if(report.lines.len() > LINES_MAX);
        report.lines.truncate(LINES_MAX);
        let result = if report.reason == 0 {
            ui::badge(Tone::Good, "succeeded")
        } else {
            ui::badge(Tone::Bad, "failed")
        };
        output += ui::card_with(
            &title,
            result,
            cut + ui::code_block(report.lines.join("\n")),
        );
    }
    page(&visit, kept, output)
}

/// The commands of a script up to END, with continuation lines joined.
fn commands(script: &str) -> Result<Vec<String>> {
    let mut reader = ScriptReader::new();
    let commands: Result<Vec<_>, _> = script
        .lines()
        .flat_map(|line| reader.feed(line).commands)
        .collect();
    let commands = reader
        .finish()
        .and(commands)
        .map_err(|error| Error::invalid(format!("{error}. No command was run.")))?;
    if commands.len() > COMMANDS_MAX {
        return Err(Error::invalid(format!(
            "the console runs at most {COMMANDS_MAX} commands at once; use `ferrymq mqsc`. No command was run."
        )));
    }
    Ok(commands
        .into_iter()
        .take_while(|command| {
            !matches!(
                ferrymq_mqsc::parse(command),
                Ok(ferrymq_mqsc::Statement::End)
            )
        })
        .collect())
}

fn page(visit: &Visit, script: &str, output: Html) -> Page {
    let field = Field::new("script", "Commands", script)
        .area(6)
        .example("DISPLAY QLOCAL(*) CURDEPTH WHERE(CURDEPTH GT 0)")
        .required();
    let form = visit
        .form("mqsc", visit.qmgr())
        .navigating()
        .field(field)
        .primary(&format!("Run on {}", visit.qmgr()), "")
        .beside(ui::note(if visit.is_administrator() {
            "One command per line. Ctrl+Enter runs them."
        } else {
            "One command per line. Your role allows only DISPLAY commands."
        }));
    Page::new("MQSC", ui::tag("div", "card", form) + output).action(visit.qmgr_switch())
}
