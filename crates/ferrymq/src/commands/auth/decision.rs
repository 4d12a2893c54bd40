//! `ferrymq auth explain --via` and `--need`: the access decision step by step.

use bytes::Bytes;
use ferrymq_client::admin_wire as pb;
use ferrymq_operations::Transport as _;
use serde_json::json;

use crate::cli::ExplainArgs;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(super) async fn run(invocation: &mut Invocation, args: ExplainArgs) -> Result<(), Failure> {
    let mut request = request(args)?;
    let connected = invocation.connect(Retry::Yes).await?;
    request.queue_manager = connected.queue_manager();
    let decision = connected.admin().call(request).await?;
    let output = &mut invocation.output;
    if !output.is_text() {
        let steps = decision.steps.iter().map(|step| {
            let remedy = Some(&step.remedy).filter(|remedy| !remedy.is_empty());
            json!({ "check": step.check, "passed": step.passed, "detail": step.detail, "remedy": remedy })
        });
        let steps: Vec<_> = steps.collect();
        return output.document(&json!({ "allowed": decision.allowed, "user": decision.effective_user, "steps": steps, "unchecked": decision.unchecked }));
    }
    for step in &decision.steps {
        let verdict = if step.passed { "ok" } else { "REFUSED" };
        output.line(&format!("{:<12} {verdict:<8} {}", step.check, step.detail))?;
    }
    output.lines(
        decision
            .unchecked
            .iter()
            .map(|it| format!("Not checked: {it}")),
    )?;
    if decision.allowed {
        return output.line(&format!("Allowed, as user '{}'.", decision.effective_user));
    }
    output.line("Refused. To allow it:")?;
    let mut failed = decision.steps.iter().filter(|step| !step.passed);
    failed.try_for_each(|step| output.line(&format!("  {}", step.remedy)))
}

fn request(args: ExplainArgs) -> Result<pb::ExplainAccessRequest, Failure> {
    let chain = args
        .client_cert
        .as_deref()
        .map(|path| ferrymq_tls::load_certificates(path, None))
        .transpose();
    let chain = chain.map_err(|cause| Failure::Usage(format!("--client-cert: {cause}")))?;
    Ok(pb::ExplainAccessRequest {
        queue_manager: String::new(),
        channel: args.via.unwrap_or_default(),
        address: args
            .address
            .map(|address| address.to_string())
            .unwrap_or_default(),
        certificates: chain
            .iter()
            .flatten()
            .map(|der| Bytes::copy_from_slice(der))
            .collect(),
        subject: args.subject.unwrap_or_default(),
        issuer: args.issuer.unwrap_or_default(),
        user: if args.principal == "-" {
            String::new()
        } else {
            args.principal
        },
        groups: args.group,
        object_type: args.kind,
        object: args.object.unwrap_or_default(),
        authorities: args.need,
    })
}
