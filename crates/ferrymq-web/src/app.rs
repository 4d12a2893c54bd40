//! The state that all requests share.

use std::sync::Arc;

use crate::monitor::Monitor;
use crate::node::{Node, Site};
use crate::operations::Operations;
use crate::replay::Replays;
use crate::runtime::Tasks;
use crate::sessions::Sessions;

#[derive(Debug)]
pub(crate) struct App {
    pub(crate) node: Box<dyn Node>,
    pub(crate) site: Site,
    pub(crate) sessions: Sessions,
    pub(crate) replays: Replays,
    pub(crate) operations: Operations,
    pub(crate) monitor: Arc<Monitor>,
    pub(crate) tasks: Tasks,
}
