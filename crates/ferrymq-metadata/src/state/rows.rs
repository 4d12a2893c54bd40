//! Definitions as rows.
//!
//! Keys start with a letter: `d` a definition, `p` a placement, `r` a remembered request (index in the log), `s` how far all this is, `u` a user (name).
//!
//! A definition goes on with the name of the queue manager and a zero byte, then nothing, or `c`, `p`, `q` or `y` and the object's name, or `a`
//! and a profile of channels, or `k` or `u`, a kind of object, a zero byte, and a name or a profile. So a queue manager comes before its
//! objects.

mod homes;
mod placements;
mod plans;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;

use ferrymq_objects::{
    Applied, Attributes, Command, CommandError, DefinitionKey, Definitions, KeptName, ObjectClass,
    ObjectMap, QueueManager, RedeliveryPattern,
};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_store::StoreError;
use ferrymq_types::{ObjectId, QueueManagerName};

use crate::codec;
use crate::placements::Placements;
use crate::store::StateBatch;
use crate::types::StoredMembership;
use crate::users::{CONFLICT, REPLACED, UserAccount, Users};
use ferrymq_raft::{
    LogId, log_id_from_proto, log_id_to_proto, stored_membership_from_proto,
    stored_membership_to_proto,
};

/// Level of the rows.
const VERSION: u32 = 1;
/// What the rows are called in messages.
pub(super) const NAME: &str = "the definitions store";

const DEFINITION: u8 = b'd';
/// These rows count as definitions.
const PLACEMENT: u8 = b'p';
const REQUEST: u8 = b'r';
const STATE: u8 = b's';
const USER: u8 = b'u';

/// Everything that applied commands made.
#[derive(Debug, Clone, Default)]
pub(super) struct Applicable {
    pub(super) definitions: Arc<Definitions>,
    pub(super) users: Arc<Users>,
    pub(super) placements: Arc<Placements>,
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
    /// The highest number that a node of the cluster has had.
    pub(super) highest_node: u64,
}

/// Rows that change: the last word on each key.
#[derive(Debug, Default)]
pub(super) struct Changes(BTreeMap<Vec<u8>, Option<Vec<u8>>>);

impl Changes {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.0.insert(key, Some(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.0.insert(key, None);
    }

    pub(super) fn into_batch(self) -> StateBatch {
        let mut batch = StateBatch::default();
        for (key, value) in self.0 {
            match value {
                Some(value) => batch.puts.push((key, value)),
                None => batch.deletes.push(key),
            }
        }
        batch
    }
}

/// The key of the row of a definition.
fn row_key(queue_manager: &QueueManagerName, definition: &DefinitionKey) -> Vec<u8> {
    let mut key = vec![DEFINITION];
    key.extend_from_slice(queue_manager.as_str().as_bytes());
    key.push(0);
    let name = match definition {
        DefinitionKey::QueueManager => "",
        DefinitionKey::Object(class, name) => {
            match class {
                ObjectClass::Channel => key.push(b'c'),
                ObjectClass::Process => key.push(b'p'),
                ObjectClass::Queue => key.push(b'q'),
                ObjectClass::Redelivery => key.push(b'y'),
                ObjectClass::DeadLetterRule => key.push(b'd'),
                ObjectClass::Kept(kind) => {
                    key.push(b'k');
                    key.extend_from_slice(kind.word().as_bytes());
                    key.push(0);
                }
            }
            name
        }
        DefinitionKey::ChannelRules(profile) => {
            key.push(b'a');
            profile
        }
        DefinitionKey::Authorities(profile) => {
            key.push(b'u');
            key.extend_from_slice(profile.object().type_word().as_bytes());
            key.push(0);
            profile.as_str()
        }
    };
    key.extend_from_slice(name.as_bytes());
    key
}

fn request_key(index: u64) -> Vec<u8> {
    let mut key = vec![REQUEST];
    key.extend_from_slice(&index.to_be_bytes());
    key
}

fn user_key(name: &str) -> Vec<u8> {
    [&[USER], name.as_bytes()].concat()
}

impl Applicable {
    /// Replaces a user's account if it has the expected revision. A repeated proposal finds its own result and succeeds again.
    pub(super) fn replace_user(
        &mut self,
        index: u64,
        replace: pb::ReplaceUser,
        changes: &mut Changes,
    ) -> pb::DefinitionOutcome {
        let stored = self.users.get(&replace.name).map(|user| user.revision);
        let proposed = replace.account.as_ref().map(|user| user.revision);
        let outcome = |word: &str| pb::DefinitionOutcome {
            index,
            words: vec![word.to_owned()],
        };
        if stored != replace.expected_revision && stored != proposed {
            return outcome(CONFLICT);
        }
        let users = Arc::make_mut(&mut self.users);
        match replace.account {
            Some(account) => {
                changes.put(user_key(&replace.name), account.encode_to_vec());
                users.insert(replace.name, Arc::new(UserAccount::from_proto(account)));
            }
            None => {
                changes.delete(user_key(&replace.name));
                users.remove(&replace.name);
            }
        }
        outcome(REPLACED)
    }

    /// Takes a new membership.
    pub(super) fn set_membership(&mut self, membership: StoredMembership) {
        let highest = membership.nodes().map(|(id, _)| *id).max().unwrap_or(0);
        self.highest_node = self.highest_node.max(highest);
        self.membership = membership;
    }

    /// Applies a command and notes what rows change.
    pub(super) fn apply(
        &mut self,
        index: u64,
        command: &Command,
        changes: &mut Changes,
    ) -> Result<(), FormatError> {
        let definitions = Arc::make_mut(&mut self.definitions);
        let oldest = definitions.remembered.front().map(|r| r.index);
        let is_shared = definitions.concerns_uniform_cluster(command);
        let before = is_shared.then(|| definitions.queue_managers.clone());
        let outcome = definitions.apply(index, command);
        if let Err(CommandError::Version { version }) = outcome {
            return Err(FormatError::Value {
                field: "version",
                value: version.to_string(),
            });
        }
        if self.note_request(index, oldest, changes)
            && let Ok(applied) = &outcome
        {
            self.note(&command.queue_manager, applied, changes);
            for old in before.iter().flat_map(BTreeMap::values) {
                self.note_differences(old, changes);
            }
            if command.action.sets_uniform_cluster() {
                self.review_homes(index, changes);
            }
        }
        Ok(())
    }

    /// Stores the request at `index`, and drops the one at `oldest` if that is forgotten. False if the request is a repeated one.
    fn note_request(&self, index: u64, oldest: Option<u64>, changes: &mut Changes) -> bool {
        let remembered = &self.definitions.remembered;
        let Some(newest) = remembered.back().filter(|r| r.index == index) else {
            return false;
        };
        changes.put(request_key(index), codec::encode_request(newest));
        if let Some(oldest) = oldest
            && remembered.front().is_some_and(|r| r.index != oldest)
        {
            changes.delete(request_key(oldest));
        }
        true
    }

    /// A plan, or a command for one member of a uniform cluster, can change any definition of any member.
    fn note_differences(&self, old: &Arc<QueueManager>, changes: &mut Changes) {
        let name = &old.attributes.name;
        let new = self.definitions.queue_managers.get(name);
        if let Some(new) = new.filter(|new| !Arc::ptr_eq(new, old)) {
            for definition in new.changed_since(old) {
                Rows(name, new).note(&definition, changes);
            }
        }
    }

    fn note(&self, name: &QueueManagerName, applied: &Applied, changes: &mut Changes) {
        let Some(queue_manager) = self.definitions.queue_managers.get(name) else {
            return;
        };
        let rows = Rows(name, queue_manager);
        let mut note = |definition: DefinitionKey| rows.note(&definition, changes);
        match applied {
            Applied::QueueManagerCreated { .. } => {
                rows.all()
                    .into_iter()
                    .for_each(|(key, value)| changes.put(key, value));
            }
            Applied::QueueManagerAltered => note(DefinitionKey::QueueManager),
            Applied::ChannelRulesSet { profile } => {
                note(DefinitionKey::ChannelRules(profile.clone()));
            }
            Applied::AuthoritiesChanged { profile, .. } => {
                note(DefinitionKey::Authorities(profile.clone()));
                // The first record of all makes records decide.
                note(DefinitionKey::QueueManager);
            }
            Applied::Created { kind, name, .. }
            | Applied::Replaced { kind, name, .. }
            | Applied::Altered { kind, name, .. } => {
                note(DefinitionKey::object(kind.class(), name));
            }
            Applied::Deleted { kind, name, .. } => {
                note(DefinitionKey::object(kind.class(), name));
                for profile in applied.deleted_profiles() {
                    note(DefinitionKey::Authorities(profile));
                }
            }
        }
    }

    /// From here on commands up to `version` may come: every node understands them.
    pub(super) fn raise_version(&mut self, version: u32, changes: &mut Changes) {
        for (name, added) in Arc::make_mut(&mut self.definitions).raise_version(version) {
            self.note(&name, &added, changes);
        }
    }

    /// The answer to a command, as it is sent. `None` if nothing is remembered, which cannot be right after it was applied.
    pub(super) fn answer(&self, command: &Command) -> Option<pb::DefinitionOutcome> {
        let mut remembered = self.definitions.remembered.iter();
        remembered
            .rfind(|r| r.request == command.request)
            .map(codec::outcome_to_proto)
    }

    /// The row that says how far all this is.
    pub(super) fn note_state(&self, changes: &mut Changes) {
        changes.put(vec![STATE], self.state().encode_to_vec());
    }

    pub(super) fn state(&self) -> pb::DefinitionsState {
        pb::DefinitionsState {
            version: VERSION,
            applied: self.applied.as_ref().map(log_id_to_proto),
            membership: Some(stored_membership_to_proto(&self.membership)),
            definitions: count(&self.definitions).saturating_add(self.placements.row_count()),
            requests: self.definitions.remembered.len() as u64,
            next_object_id: self.definitions.next_object_id.get(),
            command_index: self.definitions.applied_index,
            highest_node_id: self.highest_node,
            command_version: self.definitions.command_version,
            users: self.users.len() as u64,
        }
    }

    /// Every row but the state.
    pub(super) fn rows(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let definitions = self
            .definitions
            .queue_managers
            .iter()
            .flat_map(|(name, queue_manager)| Rows(name, queue_manager).all());
        let requests = self.definitions.remembered.iter();
        let requests = requests.map(|r| (request_key(r.index), codec::encode_request(r)));
        let users = self.users.iter();
        let users = users.map(|(name, user)| (user_key(name), user.to_proto().encode_to_vec()));
        let placements = self.placements.rows();
        definitions.chain(placements).chain(requests).chain(users)
    }
}

/// The definitions of a queue manager as rows.
struct Rows<'a>(&'a QueueManagerName, &'a QueueManager);

impl Rows<'_> {
    fn note(&self, definition: &DefinitionKey, changes: &mut Changes) {
        let key = row_key(self.0, definition);
        match self.value(definition) {
            Some(value) => changes.put(key, value),
            None => changes.delete(key),
        }
    }

    /// A row with who changed it last.
    fn row(&self, definition: &DefinitionKey, mut value: Vec<u8>) -> (Vec<u8>, Vec<u8>) {
        if let Some(change) = self.1.changes.get(definition) {
            codec::add_last_change(&mut value, change);
        }
        (row_key(self.0, definition), value)
    }

    /// The value of one row. `None`: there is no such definition.
    fn value(&self, definition: &DefinitionKey) -> Option<Vec<u8>> {
        let Self(owner, from) = self;
        let value = match definition {
            DefinitionKey::QueueManager => codec::encode_queue_manager(from),
            DefinitionKey::ChannelRules(profile) => {
                codec::encode_channel_rules(owner, profile, from.channel_rules.get(profile)?)
            }
            DefinitionKey::Authorities(profile) => {
                codec::encode_authorities(owner, profile, from.authorities.get(profile)?)
            }
            DefinitionKey::Object(class, name) => {
                codec::encode_object(owner, *class, &self.attributes(*class, name)?)
            }
        };
        Some(self.row(definition, value).1)
    }

    /// The stored attributes of an object, if it exists.
    fn attributes(&self, class: ObjectClass, name: &str) -> Option<Attributes> {
        let from = self.1;
        Some(match class {
            ObjectClass::Queue => find(&from.queues, name.parse())?.to_attributes(),
            ObjectClass::Channel => find(&from.channels, name.parse())?.to_attributes(),
            ObjectClass::Process => find(&from.processes, name.parse())?.to_attributes(),
            ObjectClass::Redelivery => {
                find(&from.redelivery, RedeliveryPattern::new(name))?.to_attributes()
            }
            ObjectClass::DeadLetterRule => {
                find(&from.dead_letter_rules, name.parse())?.to_attributes()
            }
            ObjectClass::Kept(kind) => find(&from.kept, KeptName::new(kind, name))?.to_attributes(),
        })
    }

    /// Every row, the one of the queue manager itself first.
    fn all(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let Self(owner, from) = self;
        let object = |class, name: &str, attributes: Attributes| {
            let value = codec::encode_object(owner, class, &attributes);
            self.row(&DefinitionKey::object(class, name), value)
        };
        let own = codec::encode_queue_manager(from);
        let mut rows = vec![self.row(&DefinitionKey::QueueManager, own)];
        for (name, kept) in &from.kept {
            let class = ObjectClass::Kept(name.kind());
            rows.push(object(class, name.as_str(), kept.to_attributes()));
        }
        for (profile, records) in &from.authorities {
            let value = codec::encode_authorities(owner, profile, records);
            rows.push(self.row(&DefinitionKey::Authorities(profile.clone()), value));
        }
        for (profile, rules) in &from.channel_rules {
            let value = codec::encode_channel_rules(owner, profile, rules);
            rows.push(self.row(&DefinitionKey::ChannelRules(profile.clone()), value));
        }
        for (name, channel) in &from.channels {
            let stored = channel.to_attributes();
            rows.push(object(ObjectClass::Channel, name.as_str(), stored));
        }
        for (name, process) in &from.processes {
            let stored = process.to_attributes();
            rows.push(object(ObjectClass::Process, name.as_str(), stored));
        }
        for (name, queue) in &from.queues {
            let stored = queue.to_attributes();
            rows.push(object(ObjectClass::Queue, name.as_str(), stored));
        }
        for (pattern, policy) in &from.redelivery {
            let stored = policy.to_attributes();
            rows.push(object(ObjectClass::Redelivery, pattern.as_str(), stored));
        }
        for (name, rule) in &from.dead_letter_rules {
            let stored = rule.to_attributes();
            rows.push(object(ObjectClass::DeadLetterRule, name.as_str(), stored));
        }
        rows
    }
}

fn find<K: Ord, V, E>(objects: &ObjectMap<K, V>, name: Result<K, E>) -> Option<&V> {
    objects.get(&name.ok()?)
}

fn count(definitions: &Definitions) -> u64 {
    definitions
        .queue_managers
        .values()
        .map(|q| {
            (q.queues.len() as u64)
                .saturating_add(q.channels.len() as u64)
                .saturating_add(q.processes.len() as u64)
                .saturating_add(q.channel_rules.len() as u64)
                .saturating_add(q.redelivery.len() as u64)
                .saturating_add(q.dead_letter_rules.len() as u64)
                .saturating_add(q.kept.len() as u64)
                .saturating_add(q.authorities.len() as u64)
                .saturating_add(1)
        })
        .fold(0, u64::saturating_add)
}

/// Reads rows back.
#[derive(Debug, Default)]
pub(super) struct Loader {
    loaded: Applicable,
    state: Option<pb::DefinitionsState>,
    definitions: u64,
    requests: u64,
}

impl Loader {
    /// Takes a row. Rows come in the order of their keys.
    ///
    /// # Errors
    /// [`StoreError::Format`] if it makes no sense.
    pub(super) fn take(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.read(key, value).map_err(|source| StoreError::Format {
            what: format!("row {} of {NAME}", String::from_utf8_lossy(key)),
            source,
        })
    }

    fn read(&mut self, key: &[u8], value: &[u8]) -> Result<(), FormatError> {
        match key.first().copied() {
            Some(DEFINITION) => {
                codec::load_definition(Arc::make_mut(&mut self.loaded.definitions), value)?;
                self.definitions = self.definitions.saturating_add(1);
            }
            Some(PLACEMENT) => {
                Arc::make_mut(&mut self.loaded.placements).load(key, value)?;
                self.definitions = self.definitions.saturating_add(1);
            }
            Some(REQUEST) => {
                let remembered = codec::decode_request(value)?;
                Arc::make_mut(&mut self.loaded.definitions)
                    .remembered
                    .push_back(remembered);
                self.requests = self.requests.saturating_add(1);
            }
            Some(USER) => {
                let name = String::from_utf8_lossy(key.get(1..).unwrap_or_default());
                let account = UserAccount::from_proto(pb::UserAccount::decode(value)?);
                Arc::make_mut(&mut self.loaded.users).insert(name.into_owned(), Arc::new(account));
            }
            Some(STATE) => self.state(pb::DefinitionsState::decode(value)?)?,
            Some(_) | None => {
                return Err(FormatError::Value {
                    field: "key",
                    value: "of a kind that this release does not know".to_owned(),
                });
            }
        }
        Ok(())
    }

    /// Takes the state.
    pub(super) fn state(&mut self, state: pb::DefinitionsState) -> Result<(), FormatError> {
        if state.version != VERSION {
            return Err(FormatError::Value {
                field: "version",
                value: state.version.to_string(),
            });
        }
        self.state = Some(state);
        Ok(())
    }

    /// What all rows together say. `None`: there is no row.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if rows are missing; [`StoreError::NewerFormat`] if the cluster uses a newer command version.
    pub(super) fn finish(self) -> Result<Option<Applicable>, StoreError> {
        let Some(state) = self.state else {
            if self.definitions == 0 && self.requests == 0 && self.loaded.users.is_empty() {
                return Ok(None);
            }
            return Err(StoreError::corrupt(NAME, None, "the state row is missing"));
        };
        if state.command_version > Command::VERSION {
            return Err(StoreError::NewerFormat {
                file: NAME.to_owned(),
                found: state.command_version,
                supported: Command::VERSION,
            });
        }
        if state.definitions != self.definitions || state.requests != self.requests {
            return Err(StoreError::corrupt(
                NAME,
                None,
                format!(
                    "found {} definitions and {} requests, expected {} and {}",
                    self.definitions, self.requests, state.definitions, state.requests
                ),
            ));
        }
        let mut loaded = self.loaded;
        if loaded.users.len() as u64 != state.users {
            let counts = format!(
                "found {} users, expected {}",
                loaded.users.len(),
                state.users
            );
            return Err(StoreError::corrupt(NAME, None, counts));
        }
        loaded.applied = state.applied.as_ref().map(log_id_from_proto);
        let membership = stored_membership_from_proto(state.membership.unwrap_or_default())
            .map_err(|source| StoreError::Format {
                what: format!("the membership in {NAME}"),
                source,
            })?;
        // Rows of a release that did not count: no node could be taken out then.
        loaded.highest_node = state.highest_node_id;
        loaded.set_membership(membership);
        let definitions = Arc::make_mut(&mut loaded.definitions);
        definitions.next_object_id = ObjectId::new(state.next_object_id);
        definitions.applied_index = state.command_index;
        definitions.command_version = state.command_version.max(Command::VERSION_AT_FIRST);
        Ok(Some(loaded))
    }
}

/// A row of a snapshot.
pub(super) fn snapshot_row(key: Vec<u8>, value: Vec<u8>) -> pb::SnapshotItem {
    pb::SnapshotItem {
        item: Some(pb::snapshot_item::Item::Row(pb::SnapshotRow {
            key: Bytes::from(key),
            value: Bytes::from(value),
        })),
    }
}
