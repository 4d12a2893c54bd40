//! `ferrymq key`: the keys that encrypt stored messages.

use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use ferrymq_client::admin_wire::{ListKeysRequest, RetireKeyRequest, UseKeyRequest};
use ferrymq_operations::Transport as _;
use ferrymq_runtime::encryption::{Key, key_file};
use tempfile::NamedTempFile;

use crate::cli::KeyCommand;
use crate::failure::{Failure, cannot};
use crate::invocation::{Invocation, Retry};
use crate::layout::{document, or_dash, table};

const ID_DIGITS: usize = 16;

pub(super) async fn run(invocation: &mut Invocation, command: KeyCommand) -> Result<(), Failure> {
    match command {
        KeyCommand::Add { file } => {
            let key = Key::generate().and_then(|key| add(&file, &key).map(|()| key));
            let id = key.map_err(cannot("add a key to", &file))?.id();
            invocation.output.remark(&format!(
                "keep a copy of {} apart from the backups, and give it to every node; then run `ferrymq key use {id}`",
                file.display()
            ));
            invocation.output.answer(&id, &document! { id: &id })
        }
        KeyCommand::List => list(invocation).await,
        KeyCommand::Use { id } => {
            let id = checked(&id)?;
            let connected = invocation.connect(Retry::Yes).await?;
            connected
                .admin()
                .call(UseKeyRequest { id: id.clone() })
                .await?;
            let text = format!("new messages are encrypted with key {id}");
            invocation.output.answer(&text, &document! { id })
        }
        KeyCommand::Retire { id } => {
            let id = checked(&id)?;
            let connected = invocation.connect(Retry::Yes).await?;
            connected
                .admin()
                .call(RetireKeyRequest { id: id.clone() })
                .await?;
            let text = format!(
                "key {id} is retired; before you delete it, check with `ferrymq backup create --cluster` and `backup verify` that no message needs it"
            );
            invocation.output.answer(&text, &document! { id })
        }
    }
}

/// The key itself, given by mistake, must reach no log.
fn checked(id: &str) -> Result<String, Failure> {
    if id.len() == ID_DIGITS && id.bytes().all(|it| it.is_ascii_hexdigit()) {
        return Ok(id.to_ascii_lowercase());
    }
    Err(Failure::Usage(format!(
        "the id of a key has {ID_DIGITS} hexadecimal digits; `ferrymq key list` shows them"
    )))
}

/// Replaces the file in one step. It keeps its owner and mode, and a new one is private.
pub(super) fn add(file: &Path, key: &Key) -> io::Result<()> {
    let (file, before) = match file.canonicalize() {
        Ok(file) => (
            file.clone(),
            Some((key_file::read(&file)?.0, file.metadata()?)),
        ),
        Err(error) if error.kind() == io::ErrorKind::NotFound => (std::path::absolute(file)?, None),
        Err(error) => return Err(error),
    };
    let directory = file.parent().unwrap_or(&file);
    let mut staged = NamedTempFile::new_in(directory)?;
    let text = key_file::extended(before.as_ref().map(|(text, _)| text.as_str()), key);
    staged.write_all(text.as_bytes())?;
    if let Some((_, metadata)) = before {
        fchown(staged.as_file(), Some(metadata.uid()), Some(metadata.gid()))?;
        staged.as_file().set_permissions(metadata.permissions())?;
    }
    staged.as_file().sync_all()?;
    staged.persist(&file)?;
    std::fs::File::open(directory)?.sync_all()
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let listed = connected.admin().call(ListKeysRequest {}).await?;
    let output = &mut invocation.output;
    if !listed.silent_nodes.is_empty() {
        output.remark(&format!(
            "warning: no answer from {}",
            listed.silent_nodes.join(", ")
        ));
    }
    if listed.keys.is_empty() {
        let text =
            "no node has a key, so messages are stored in the clear; begin with `ferrymq key add`";
        return Err(Failure::NothingThere(text.to_owned()));
    }
    if !output.is_text() {
        let keys = listed.keys.iter();
        let keys = keys
            .map(|it| document! { id: &it.id, state: &it.state, missing_on: &it.missing_nodes });
        return output
            .document(&document! { keys: Vec::from_iter(keys), silent: &listed.silent_nodes });
    }
    let table = table!(&listed.keys, |key| {
        "ID" => key.id,
        "STATE" => key.state,
        "MISSING ON" => or_dash((!key.missing_nodes.is_empty()).then(|| key.missing_nodes.join(","))),
    });
    table.print(output)
}
