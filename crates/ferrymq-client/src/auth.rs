//! Users, access decisions and the audit log.

use ferrymq_proto::admin_v1 as pb;
use ferrymq_proto::admin_v1::auth_client::AuthClient;

use crate::{Client, ClientError};

/// Bytes of the longest response: the list of all users.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Security administration over a client's connection to any node.
#[derive(Debug)]
pub struct Auth<'a> {
    client: &'a Client,
}

impl Client {
    /// Users, access decisions and the audit log, over this connection.
    #[must_use]
    pub fn auth(&self) -> Auth<'_> {
        Auth { client: self }
    }
}

macro_rules! calls {
    ($($(#[$doc:meta])+ $name:ident($request:ident) -> $response:ident;)+) => {
        impl Auth<'_> {
            $($(#[$doc])+
            ///
            /// # Errors
            /// [`ClientError::Refused`], with 2035 if the caller lacks the role.
            pub async fn $name(&self, request: pb::$request) -> Result<pb::$response, ClientError> {
                let mut service = AuthClient::new(self.client.service())
                    .max_decoding_message_size(RESPONSE_BYTES_MAX);
                self.client.answer(service.$name(self.client.request(request))).await
            })+
        }
    };
}

calls! {
    /// The caller's name and roles.
    who_am_i(WhoAmIRequest) -> WhoAmIResponse;
    /// The users of the cluster.
    list_users(ListUsersRequest) -> ListUsersResponse;
    /// Adds a user. Fails with 4001 if the name is taken.
    add_user(AddUserRequest) -> AddUserResponse;
    /// Changes a user and ends that user's connections. Fails with 2085 if there is no such user.
    update_user(UpdateUserRequest) -> UpdateUserResponse;
    /// Removes a user and ends that user's connections. Fails with 2085 if there is no such user.
    remove_user(RemoveUserRequest) -> RemoveUserResponse;
    /// Evaluates a client connection step by step, without connecting.
    explain_access(ExplainAccessRequest) -> ExplainAccessResponse;
    /// One page of a node's audit log.
    list_audit(ListAuditRequest) -> ListAuditResponse;
    /// Checks the hash chain of a node's audit log.
    verify_audit(VerifyAuditRequest) -> VerifyAuditResponse;
}
