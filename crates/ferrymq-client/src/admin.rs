//! What operators use: MQSC, and what MQSC has no word for.

use ferrymq_proto::admin_v1::{
    BackupFreshness, ConfiguredScript, CreateBackupRequest, CreateBackupResponse,
    DescribeBackupRequest, DumpRequest, DumpResponse, ExportDefinitionsRequest,
    GetAutoconfigRequest, ListAccountRequest, ListAccountResponse, ListMembersRequest,
    ListMembersResponse, RunMqscCommandsRequest, RunMqscRequest, RunMqscResponse,
};

use crate::connect::call;
use crate::{Client, ClientError, Responses};

/// Most commands that [`Admin::run_mqsc_commands`] takes.
pub const COMMANDS_TOGETHER_MAX: usize = 500;

/// Administration over a client's connection.
#[derive(Debug)]
pub struct Admin<'a> {
    pub(crate) client: &'a Client,
}

impl Admin<'_> {
    /// Runs one MQSC command, continuation lines joined, on `queue_manager` (empty is the only one of the node). A
    /// command that the queue manager refuses is an answer, not an error: see its `completion_code` and `reason`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the command could not be run at all.
    pub async fn run_mqsc(
        &self,
        queue_manager: &str,
        command: &str,
    ) -> Result<RunMqscResponse, ClientError> {
        self.run_mqsc_having_seen(queue_manager, command, None)
            .await
    }

    /// As [`Admin::run_mqsc`], by somebody who has seen the definitions up to an index of the log, which earlier answers say: what somebody
    /// else changed after it is not overwritten (9014).
    ///
    /// # Errors
    /// As [`Admin::run_mqsc`].
    pub async fn run_mqsc_having_seen(
        &self,
        queue_manager: &str,
        command: &str,
        seen: Option<u64>,
    ) -> Result<RunMqscResponse, ClientError> {
        let request = RunMqscRequest {
            queue_manager: queue_manager.to_owned(),
            command: command.to_owned(),
            seen,
        };
        call!(self.client, administration.run_mqsc(request))
    }

    /// Runs MQSC commands one after the other, as [`Admin::run_mqsc`] runs each; definitions that follow each other are made together.
    /// At most [`COMMANDS_TOGETHER_MAX`]. There is an answer for each.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if they could not be run at all. After a lost connection some of them may have been done.
    pub async fn run_mqsc_commands(
        &self,
        queue_manager: &str,
        commands: Vec<String>,
    ) -> Result<Vec<RunMqscResponse>, ClientError> {
        let count = commands.len();
        let request = RunMqscCommandsRequest {
            queue_manager: queue_manager.to_owned(),
            commands,
        };
        let answered = call!(self.client, administration.run_mqsc_commands(request))?;
        if answered.answers.len() == count {
            Ok(answered.answers)
        } else {
            Err(ClientError::UnexpectedAnswer)
        }
    }

    /// The definitions of `queue_manager` (empty is the only one of the node) as lines of MQSC that make them, and up to which index of the log
    /// they are that.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn export_definitions(
        &self,
        queue_manager: &str,
    ) -> Result<(Vec<String>, u64), ClientError> {
        let request = ExportDefinitionsRequest {
            queue_manager: queue_manager.to_owned(),
        };
        let stream = call!(self.client, administration.export_definitions(request))?;
        let mut answers = Responses::new(stream, self.client.deadline());
        let (mut lines, mut seen) = (Vec::new(), 0);
        while let Some(answer) = answers.next().await? {
            lines.extend(answer.lines);
            seen = answer.seen;
        }
        Ok((lines, seen))
    }

    /// What became of the scripts that were run when `queue_manager` (empty is the only one of the node) started.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn autoconfig(
        &self,
        queue_manager: &str,
    ) -> Result<Vec<ConfiguredScript>, ClientError> {
        let request = GetAutoconfigRequest {
            queue_manager: queue_manager.to_owned(),
        };
        let answer = call!(self.client, administration.get_autoconfig(request))?;
        Ok(answer.scripts)
    }

    /// The members of the cluster, as the node that answers knows them.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn members(&self) -> Result<ListMembersResponse, ClientError> {
        let request = ListMembersRequest {};
        call!(self.client, administration.list_members(request))
    }

    /// Lets the node make a backup of itself in `directory`, an absolute path on its own machine that does not exist yet.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 2192, or 3008 with what is wrong with the directory.
    pub async fn create_backup(
        &self,
        directory: &str,
    ) -> Result<CreateBackupResponse, ClientError> {
        let request = CreateBackupRequest {
            directory: directory.to_owned(),
        };
        call!(self.client, administration.create_backup(request))
    }

    /// How current each replica and the definitions were in the backup in `directory`, on the node's machine. Empty if the node
    /// or the backup is of a release that does not record this.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 3008 if the directory holds no backup.
    pub async fn describe_backup(
        &self,
        directory: &str,
    ) -> Result<Vec<BackupFreshness>, ClientError> {
        let request = DescribeBackupRequest {
            directory: directory.to_owned(),
        };
        let client = self.client;
        Ok(call!(client, administration.describe_backup(request))?.copies)
    }

    /// Every message of every queue of `queue_manager`. Reads and changes nothing.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn dump(&self, queue_manager: &str) -> Result<Responses<DumpResponse>, ClientError> {
        let request = DumpRequest {
            queue_manager: queue_manager.to_owned(),
        };
        let mut admin = self.client.administration();
        let stream = self.client.answer(admin.dump(request)).await?;
        Ok(Responses::new(stream, self.client.deadline()))
    }

    /// What became of messages but for committed gets: the entries of the account that `wanted` asks for.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035.
    pub async fn account(
        &self,
        wanted: ListAccountRequest,
    ) -> Result<Responses<ListAccountResponse>, ClientError> {
        let stream = call!(self.client, administration.list_account(wanted))?;
        Ok(Responses::new(stream, self.client.deadline()))
    }
}
