//! `ferrymq site switch`.

use ferrymq_client::admin_wire::SwitchSiteRequest;
use ferrymq_operations::Transport as _;

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::document;

pub(super) async fn switch(invocation: &mut Invocation, site: String) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    invocation.done =
        Some("the switch may go on; repeat the command to wait for its end".to_owned());
    let request = SwitchSiteRequest { site: site.clone() };
    let switched = connected.admin().call(request).await?;
    let output = &mut invocation.output;
    for name in &switched.staying {
        output.remark(&format!(
            "warning: {name} has no copy in site {site}, and stays where it is"
        ));
    }
    let moved = switched.queue_managers.iter();
    if output.is_text() {
        output.lines(
            moved
                .clone()
                .map(|it| format!("{} is active on {}", it.name, it.active_node)),
        )?;
    }
    let qmgrs =
        Vec::from_iter(moved.map(|it| document! { qmgr: &it.name, active: &it.active_node }));
    let document = document! { site: &site, qmgrs, staying: &switched.staying };
    output.answer(&format!("site {site} is active"), &document)
}
