//! Replaces a running node's TLS files, unless the new ones would lock peers out.

use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use crate::error::TlsError;
use crate::identity::{ClientVerification, Source, TlsFiles, TlsIdentity, TlsOptions};
use crate::own_certificate::OwnCertificates;
use crate::problems::ProblemKind;
use crate::trust::Trust;

/// A [`TlsIdentity`] that follows its files. New connections use the latest that could be loaded.
#[derive(Debug)]
pub struct TlsReloader {
    source: Arc<Source>,
    current: ArcSwap<TlsIdentity>,
    /// Keeps a slow reload from overwriting the result of a later one.
    reloading: Mutex<()>,
}

impl From<TlsIdentity> for TlsReloader {
    fn from(identity: TlsIdentity) -> Self {
        Self {
            source: Arc::clone(&identity.source),
            current: ArcSwap::from_pointee(identity),
            reloading: Mutex::default(),
        }
    }
}

impl TlsReloader {
    /// Loads the files for the first time.
    ///
    /// # Errors
    /// As [`TlsIdentity::load`].
    pub fn load(files: TlsFiles, verification: ClientVerification) -> Result<Self, TlsError> {
        TlsIdentity::load(files, TlsOptions::default(), verification).map(Self::from)
    }

    /// What new connections use.
    #[must_use]
    pub fn current(&self) -> Arc<TlsIdentity> {
        self.current.load_full()
    }

    /// Which files it follows.
    #[must_use]
    pub fn files(&self) -> &TlsFiles {
        &self.source.files
    }

    /// Every file that a reload reads, including password files and labelled certificates.
    #[must_use]
    pub fn paths(&self) -> Vec<&Path> {
        let (files, options) = (&self.source.files, &self.source.options);
        let mut paths = vec![&files.certificate, &files.key, &files.authorities];
        paths.extend(files.revocation_lists.iter().chain(&options.password_file));
        paths.extend(options.scoped_authorities.iter().map(|(path, _)| path));
        for label in options.labels.values() {
            paths.extend(
                [&label.certificate, &label.key]
                    .into_iter()
                    .chain(&label.password_file),
            );
        }
        paths.into_iter().map(|path| path.as_path()).collect()
    }

    /// Loads the files again. Blocks while it reads and decrypts them.
    ///
    /// The files form two groups: the node's certificates and keys, and the authorities and revocation lists. If only one group is
    /// usable, it takes effect alone, so a failed renewal never holds back a revocation.
    ///
    /// # Errors
    /// As [`TlsIdentity::load`], or [`TlsError::Unusable`] for a [problem](TlsIdentity::problems) that the files in force do not have.
    /// The previous files of that group stay in force.
    pub fn reload(&self) -> Result<(), TlsError> {
        let _reloading = self.reloading.lock();
        let old = self.current();
        let own = self.source.load_own();
        let trust = self.source.load_trust(own.as_ref().unwrap_or(&old.own));
        let new_own = own.as_ref().ok().filter(|own| **own != old.own).cloned();
        let new_trust = trust
            .as_ref()
            .ok()
            .filter(|trust| **trust != old.trust)
            .cloned();
        let whole = own.and_then(|own| self.install(own, trust?));
        if whole.is_err() {
            let partly = new_trust
                .is_some_and(|trust| self.install(old.own.clone(), trust).is_ok())
                || new_own.is_some_and(|own| self.install(own, Arc::clone(&old.trust)).is_ok());
            tracing::debug!(partly, "some tls files were refused");
        }
        whole
    }

    fn install(&self, own: OwnCertificates, trust: Arc<Trust>) -> Result<(), TlsError> {
        let old = self.current();
        let new = TlsIdentity {
            source: Arc::clone(&self.source),
            own,
            trust,
        };
        let known = old.problems();
        for problem in new.problems() {
            let tolerated = matches!(problem.kind, ProblemKind::RenewalDue | ProblemKind::BroadTrust)
                // A list that revokes this node may revoke others too.
                || (problem.kind == ProblemKind::Revoked && new.own == old.own)
                || known.iter().any(|old| old.kind == problem.kind && old.path == problem.path);
            if !tolerated {
                return Err(TlsError::unusable(&problem.path, problem.text));
            }
        }
        let new = Arc::new(new);
        self.current.store(Arc::clone(&new));
        tracing::info!(
            id = "FMQ9400I",
            subject = %new.certificate().subject,
            serial = %new.certificate().serial_text(),
            authorities = new.trust.authorities().len(),
            revocation_lists = new.trust.lists().len(),
            "tls files reloaded"
        );
        Ok(())
    }
}
