//! The details of client connections that `DISPLAY CONN` lacks, as table cells.

use ferrymq_authority::Permission;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;

use super::ui::{self, Html, Tone, format};
use super::visit::Visit;
use crate::error::Result;

#[derive(Debug)]
pub(super) struct Details(Vec<pb::ConnectionDetails>);

impl Details {
    pub(super) async fn read(visit: &Visit) -> Result<Self> {
        if !visit.may(Permission::Display) {
            return Ok(Self(Vec::new()));
        }
        let request = pb::ListConnectionsRequest {
            queue_manager: visit.qmgr().to_owned(),
        };
        Ok(Self(visit.client().call(request).await?.connections))
    }

    fn of(&self, id: &str) -> Option<&pb::ConnectionDetails> {
        self.0.iter().find(|it| it.id == id)
    }

    pub(super) fn certificate(&self, id: &str) -> Html {
        let name = self.of(id).map(|it| it.peer_name.as_str());
        name.filter(|name| !name.is_empty()).map(ui::detail).into()
    }

    pub(super) fn connected(&self, id: &str) -> Html {
        self.of(id).map(|it| ui::time(it.connected_ms)).into()
    }

    pub(super) fn unit_of_work(&self, id: &str) -> Html {
        match self
            .of(id)
            .map(|it| (it.uncommitted_gets, it.uncommitted_puts))
        {
            None => "Unknown".into(),
            Some((0, 0)) => "None".into(),
            Some((gets, puts)) => {
                let (gets, puts) = (format::plural(gets, "get"), format::plural(puts, "put"));
                ui::badge(Tone::Info, &format!("{gets}, {puts}"))
            }
        }
    }
}
