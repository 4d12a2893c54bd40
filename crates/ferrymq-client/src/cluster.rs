//! Who is part of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_proto::admin_v1::{
    CreateClusterBackupRequest, CreateClusterBackupResponse, CreateJoinTokenRequest,
    CreateSnapshotRequest, GetLogLevelRequest, ListReleasesRequest, MoveLeadershipRequest,
    RemoveMemberRequest, RemoveMemberResponse, SetLogLevelRequest,
};

use crate::connect::call;
use crate::{Client, ClientError};

/// Changes of the cluster, over a client's connection to any of its nodes. Nodes are called by name or by number.
#[derive(Debug)]
pub struct Cluster<'a> {
    pub(crate) client: &'a Client,
}

impl Cluster<'_> {
    /// Makes a token with which one machine can join the cluster, within `valid_for`; in place of the node `replaces`, if it is not empty.
    /// A secret.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 3008 with what is wrong, or 9001.
    pub async fn create_token(
        &self,
        valid_for: Duration,
        replaces: &str,
    ) -> Result<String, ClientError> {
        let request = CreateJoinTokenRequest {
            valid_ms: u64::try_from(valid_for.as_millis()).unwrap_or(u64::MAX),
            replaces: replaces.to_owned(),
        };
        Ok(call!(self.client, membership.create_join_token(request))?.token)
    }

    /// Takes a node out of the cluster.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 3008 for the last one that votes and for one without which there is no majority, 2035, 9001, 9002.
    pub async fn remove(&self, member: &str) -> Result<RemoveMemberResponse, ClientError> {
        let request = RemoveMemberRequest {
            member: member.to_owned(),
        };
        call!(self.client, membership.remove_member(request))
    }

    /// Hands leadership to a node, or to any other if `member` is empty, and returns the number of the one that leads now.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 3008 for a node that does not vote, or 9001.
    pub async fn lead(&self, member: &str) -> Result<u64, ClientError> {
        let request = MoveLeadershipRequest {
            member: member.to_owned(),
        };
        Ok(call!(self.client, membership.move_leadership(request))?.node_id)
    }

    /// Backs up all queue managers at one consistent cut. Each node writes its part under its name in `directory`, an absolute
    /// path on its own machine.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 3008 with the node or queue manager that failed.
    pub async fn create_backup(
        &self,
        directory: &str,
    ) -> Result<CreateClusterBackupResponse, ClientError> {
        let request = CreateClusterBackupRequest {
            directory: directory.to_owned(),
        };
        call!(self.client, membership.create_cluster_backup(request))
    }

    /// The release of each node that is up, by node id.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn releases(&self) -> Result<BTreeMap<u64, String>, ClientError> {
        let request = ListReleasesRequest {};
        let answer = call!(self.client, diagnostics.list_releases(request))?;
        Ok(answer.releases.into_iter().collect())
    }

    /// The name and the log level of `node`, or of the connected node if that is empty.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 3008 for an unknown node.
    pub async fn log_level(&self, node: &str) -> Result<(String, String), ClientError> {
        let request = GetLogLevelRequest {
            node: node.to_owned(),
        };
        let answer = call!(self.client, diagnostics.get_log_level(request))?;
        Ok((answer.node, answer.level))
    }

    /// Sets the log level of a node until it restarts or receives SIGHUP, and returns the node's name.
    ///
    /// # Errors
    /// As [`Cluster::log_level`], and 3008 unless `level` is `error`, `warn`, `info`, `debug` or `trace`.
    pub async fn set_log_level(&self, node: &str, level: &str) -> Result<String, ClientError> {
        let request = SetLogLevelRequest {
            node: node.to_owned(),
            level: level.to_owned(),
        };
        Ok(call!(self.client, diagnostics.set_log_level(request))?.node)
    }

    /// Has the node make a snapshot of its definitions, and returns the last log entry that is in it.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn snapshot(&self) -> Result<u64, ClientError> {
        let request = CreateSnapshotRequest {};
        Ok(call!(self.client, membership.create_snapshot(request))?.index)
    }
}
