//! Brings a name to this member, or says why it stays on another.
//!
//! Each round of a loop here reads the row and makes one change, so that a rival or a crash between two changes needs no code.

use std::time::Duration;

use ferrymq_engine::{Failure, HomeUse};
use ferrymq_objects::HomeTable;
use ferrymq_types::{Home, HomeChange, HomeKey, HomeState, QueueManagerName, ReasonCode};
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::{Hold, Homes};

/// How long a call waits for a name that moves, or that others keep changing.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(10);

/// 2042 for a queue that an application on `member` reads.
pub fn input_in_use(key: &HomeKey, member: &QueueManagerName) -> Failure {
    let failure = Failure::of(ReasonCode::OBJECT_IN_USE, &key.name());
    failure.explained(&format!(
        "an application on member {member} reads the queue, and exclusive input allows only one; try again when it has closed the queue"
    ))
}

fn check_time(key: &HomeKey, deadline: Instant) -> Result<(), Failure> {
    if Instant::now() < deadline {
        return Ok(());
    }
    let text = format!("{key} is moving to another member; try again");
    Err(Failure::home_unavailable(key, &text))
}

impl Homes {
    /// Makes this member the home of a name. A caller that `follows` is sent to the home, or for a new name to the default home.
    ///
    /// # Errors
    /// 9022 with the home, 9023, 9004 if there are too many homes, or 2042 for input that another member has.
    pub fn acquire<'a>(
        &'a self,
        key: &'a HomeKey,
        follows: bool,
    ) -> BoxFuture<'a, Result<Hold, Failure>> {
        Box::pin(async move {
            let (me, hold) = (self.handle.name(), self.handle.homes().hold(key));
            let deadline = Instant::now() + CLAIM_TIMEOUT;
            // Each attempt to move a queue pauses its puts, so there is only one.
            let mut has_waited = false;
            while let Some(table) = self.table() {
                let home = table.get(key);
                if home.is_some_and(|home| home.is_active_on(me)) {
                    break;
                }
                check_time(key, deadline)?;
                match home {
                    None => self.claim_new(key, follows).await?,
                    Some(home) if home.successor().is_some() => {
                        has_waited = true;
                        self.await_change(key, home, deadline).await
                    }
                    Some(home) if home.member() == me => self.activate(key, home).await?,
                    Some(home) => self.ask_for(key, home, follows || has_waited).await?,
                }
            }
            Ok(hold)
        })
    }

    /// Gives a name a home unless it has one: this member, or the default home if the caller `follows`.
    pub async fn ensure(&self, key: &HomeKey, follows: bool) -> Result<(), Failure> {
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        while self.table().is_some_and(|table| table.get(key).is_none()) {
            check_time(key, deadline)?;
            let member = self.first_home(follows).await?;
            self.set_row(key, None, &member, HomeState::Active).await?;
        }
        Ok(())
    }

    /// Lets this member read a queue beside others.
    ///
    /// # Errors
    /// 2042 while another member has it open for exclusive input; 9023.
    pub async fn share_input(&self, key: &HomeKey) -> Result<(), Failure> {
        let (me, deadline) = (self.handle.name(), Instant::now() + CLAIM_TIMEOUT);
        while let Some(home) = self.home_of(key) {
            let member = home.member();
            if member == me && *home.state() != HomeState::Releasing {
                break;
            }
            check_time(key, deadline)?;
            if member == me {
                self.activate(key, &home).await?;
                continue;
            }
            match self.use_at_home(key, &home).await? {
                None => {}
                Some(HomeUse::Exclusive) => return Err(input_in_use(key, member)),
                Some(_) if *home.state() == HomeState::Claiming => {
                    self.remove_row(key, &home).await?
                }
                // This stops exclusive opens there. Unlike `Releasing`, it lets shared ones pass.
                Some(_) => {
                    self.set_row(key, Some(&home), member, HomeState::Claiming)
                        .await?
                }
            }
        }
        Ok(())
    }

    async fn first_home(&self, follows: bool) -> Result<QueueManagerName, Failure> {
        if follows {
            self.default_home().await
        } else {
            Ok(self.handle.name().clone())
        }
    }

    async fn claim_new(&self, key: &HomeKey, follows: bool) -> Result<(), Failure> {
        let me = self.handle.name();
        if matches!(key, HomeKey::Input(_)) {
            // Asked beforehand too, so that a standby that keeps trying disturbs no reader and writes nothing.
            return match self.other_reader(key, 0).await? {
                Some(member) => Err(input_in_use(key, &member)),
                None => self.set_row(key, None, me, HomeState::Claiming).await,
            };
        }
        let member = self.first_home(follows).await?;
        if member != *me {
            return Err(Failure::home_elsewhere(
                &self.handle.objects(),
                key,
                &member,
            ));
        }
        let max = HomeTable::ROWS_MAX;
        if self.table().is_some_and(|table| table.len() >= max) {
            let text = format!(
                "the uniform cluster has {max} names with a home; delete unused subscriptions"
            );
            let failure = Failure::of(ReasonCode::LIMIT_EXCEEDED, &key.name());
            return Err(failure.explained(&text));
        }
        self.set_row(key, None, me, HomeState::Active).await
    }

    /// Confirms this member's claim, or calls off its release.
    async fn activate(&self, key: &HomeKey, home: &Home) -> Result<(), Failure> {
        if *home.state() == HomeState::Claiming
            && let Some(member) = self.other_reader(key, home.revision()).await?
        {
            return Err(input_in_use(key, &member));
        }
        self.set_row(key, Some(home), home.member(), HomeState::Active)
            .await
    }

    /// One step towards taking a name from another member, unless it `stays` there.
    async fn ask_for(&self, key: &HomeKey, home: &Home, stays: bool) -> Result<(), Failure> {
        let (me, member) = (self.handle.name(), home.member());
        let Some(found) = self.use_at_home(key, home).await? else {
            return Ok(());
        };
        if found != HomeUse::Unused && matches!(key, HomeKey::Input(_)) {
            return Err(input_in_use(key, member));
        }
        let lacks_member =
            matches!(key, HomeKey::Queue(_)) && !self.others().iter().all(|it| self.is_up(it));
        if found != HomeUse::Unused || stays || lacks_member {
            return Err(Failure::home_elsewhere(&self.handle.objects(), key, member));
        }
        let (next, state) = match (key, home.state()) {
            // Puts from other members may be on their way.
            (HomeKey::Queue(_), HomeState::Releasing) => (member, HomeState::Paused(me.clone())),
            (_, HomeState::Claiming) => (me, HomeState::Claiming),
            (_, HomeState::Releasing) => (me, HomeState::Active),
            _ => (member, HomeState::Releasing),
        };
        self.set_row(key, Some(home), next, state).await
    }

    async fn remove_row(&self, key: &HomeKey, home: &Home) -> Result<(), Failure> {
        self.change(vec![HomeChange::remove(key.clone(), home)])
            .await
            .map(drop)
    }

    async fn await_change(&self, key: &HomeKey, home: &Home, deadline: Instant) {
        let mut views = self.handle.homes().watch();
        while self.home_of(key).as_ref() == Some(home) {
            if timeout_at(deadline, views.changed()).await.is_err() {
                return;
            }
        }
    }
}
