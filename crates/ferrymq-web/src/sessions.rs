//! Cookie sessions. They live in the memory of the node that issued them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderName};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use parking_lot::Mutex;

use crate::error::Result;
use crate::node::{Interface, Principal, Site};
use crate::secret::{self, Digest};

const IDLE_MAX: Duration = Duration::from_hours(2);
const AGE_MAX: Duration = Duration::from_hours(12);
/// The time for a sign-in at the provider.
const ATTEMPT_AGE_MAX: Duration = Duration::from_mins(10);
/// A further sign-in ends that user's least recently used session.
const SESSIONS_PER_USER_MAX: usize = 256;
/// The longest request that is read before authentication.
pub(crate) const SIGN_IN_BYTES_MAX: usize = 16 * 1024;

type SetCookie = [(HeaderName, String); 1];

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) user: Arc<dyn Principal>,
    pub(crate) csrf_token: String,
    /// The result of the last action, until a page shows it.
    notice: Mutex<Option<String>>,
}

impl Session {
    pub(crate) fn notify(&self, text: String) {
        *self.notice.lock() = Some(text);
    }

    pub(crate) fn take_notice(&self) -> Option<String> {
        self.notice.lock().take()
    }
}

#[derive(Debug)]
struct Entry {
    session: Arc<Session>,
    created: Instant,
    used: Instant,
}

impl Entry {
    fn is_valid(&self) -> bool {
        self.used.elapsed() < IDLE_MAX
            && self.created.elapsed() < AGE_MAX
            && self.session.user.is_current()
    }
}

#[derive(Debug)]
pub(crate) struct Sessions {
    port: u16,
    tls: bool,
    entries: Mutex<HashMap<Digest, Entry>>,
    /// The users of sign-in links.
    links: Mutex<HashMap<Digest, String>>,
}

impl Sessions {
    pub(crate) fn new(site: &Site) -> Self {
        Self {
            port: site.address.port(),
            tls: site.tls,
            entries: Mutex::default(),
            links: Mutex::default(),
        }
    }

    pub(crate) fn create(
        &self,
        user: Arc<dyn Principal>,
        interface: Interface,
    ) -> Result<SetCookie> {
        let (token, csrf_token) = (secret::token()?, secret::token()?);
        let mut entries = self.entries.lock();
        entries.retain(|_, entry| entry.is_valid());
        let own = entries
            .iter()
            .filter(|(_, entry)| entry.session.user.name() == user.name());
        if own.clone().count() >= SESSIONS_PER_USER_MAX
            && let Some((&oldest, _)) = own.min_by_key(|(_, entry)| entry.used)
        {
            entries.remove(&oldest);
        }
        let session = Arc::new(Session {
            user,
            csrf_token,
            notice: Mutex::default(),
        });
        let now = Instant::now();
        let cookie = format!("{}={token}", self.cookie_name(interface));
        entries.insert(
            Digest::of(&cookie),
            Entry {
                session,
                created: now,
                used: now,
            },
        );
        Ok(self.set_cookie(&cookie, AGE_MAX, "Strict"))
    }

    pub(crate) fn find(&self, headers: &HeaderMap, interface: Interface) -> Option<Arc<Session>> {
        let mut entries = self.entries.lock();
        let entry = entries
            .get_mut(&self.key(headers, interface)?)
            .filter(|entry| entry.is_valid())?;
        entry.used = Instant::now();
        Some(Arc::clone(&entry.session))
    }

    pub(crate) fn end(&self, headers: &HeaderMap, interface: Interface) -> SetCookie {
        if let Some(key) = self.key(headers, interface) {
            self.entries.lock().remove(&key);
        }
        let cookie = format!("{}=", self.cookie_name(interface));
        self.set_cookie(&cookie, Duration::ZERO, "Strict")
    }

    pub(crate) fn create_link(&self, user: &str) -> Result<String> {
        let token = secret::token()?;
        self.links
            .lock()
            .insert(Digest::of(&token), user.to_owned());
        Ok(token)
    }

    pub(crate) fn user_of_link(&self, token: &str) -> Option<String> {
        self.links.lock().get(&Digest::of(token)).cloned()
    }

    /// Browsers share cookies between the ports of a host, so the name includes the port.
    fn cookie_name(&self, interface: Interface) -> String {
        match interface {
            Interface::Console => format!("ferrymq_console_{}", self.port),
            Interface::Rest => format!("LtpaToken2_{}", self.port),
        }
    }

    fn key(&self, headers: &HeaderMap, interface: Interface) -> Option<Digest> {
        let cookie = find_cookie(headers, &self.cookie_name(interface))?;
        Some(Digest::of_parts(&[cookie]))
    }

    /// Keeps `value` in the browser while its user signs in at the provider. `Lax`, because the browser returns from another site.
    pub(crate) fn begin_attempt(&self, value: &str) -> SetCookie {
        let cookie = format!("{}={value}", self.attempt_name());
        self.set_cookie(&cookie, ATTEMPT_AGE_MAX, "Lax")
    }

    /// The value of [`Sessions::begin_attempt`].
    pub(crate) fn attempt<'a>(&self, headers: &'a HeaderMap) -> Option<&'a [u8]> {
        let name = self.attempt_name();
        find_cookie(headers, &name)?.get(name.len() + 1..)
    }

    fn attempt_name(&self) -> String {
        format!("ferrymq_sign_in_{}", self.port)
    }

    fn set_cookie(&self, cookie: &str, lifetime: Duration, same_site: &str) -> SetCookie {
        let secure = if self.tls { "; Secure" } else { "" };
        let seconds = lifetime.as_secs();
        [(
            SET_COOKIE,
            format!("{cookie}; Path=/; Max-Age={seconds}; HttpOnly; SameSite={same_site}{secure}"),
        )]
    }
}

/// `NAME=VALUE`.
fn find_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a [u8]> {
    let prefix = format!("{name}=");
    let lines = headers.get_all(COOKIE).iter();
    lines
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
        .map(<[u8]>::trim_ascii)
        .find(|cookie| cookie.starts_with(prefix.as_bytes()))
}

/// The `Authorization` value for a user name and password.
pub(crate) fn basic_authorization(user: &str, password: &str) -> String {
    format!(
        "Basic {}",
        BASE64_STANDARD.encode(format!("{user}:{password}"))
    )
}
