//! A company's PKI, operated with the `openssl` program.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use ferrymq_tests::command_line::check;

const CONFIGURATION: &str = "[ca]\ndefault_ca=default\n[default]\nnew_certs_dir=.\nrand_serial=yes\nserial=serial\nunique_subject=no\n\
    default_md=sha256\ndefault_days=400\ndefault_crl_days=10\npolicy=policy\npreserve=yes\n";

pub(crate) const EXPIRED: &str = "-startdate 20200101000000Z -enddate 20210101000000Z";
pub(crate) const OUTDATED: &str = "-crl_lastupdate 20200101000000Z -crl_nextupdate 20210101000000Z";

/// A certificate request.
#[derive(Clone, Copy)]
pub(crate) struct Spec<'a> {
    pub(crate) subject: &'a str,
    /// The file name of the CA; empty for a self-signed certificate.
    pub(crate) issuer: &'a str,
    pub(crate) key: &'a str,
    pub(crate) extensions: &'a str,
    /// Further options of `openssl ca`.
    pub(crate) options: &'a str,
}

impl<'a> Spec<'a> {
    pub(crate) fn named(self, subject: &'a str) -> Self {
        Self { subject, ..self }
    }

    pub(crate) fn issued_by(self, issuer: &'a str) -> Self {
        Self { issuer, ..self }
    }

    pub(crate) fn with_key(self, key: &'a str) -> Self {
        Self { key, ..self }
    }

    pub(crate) fn with_extensions(self, extensions: &'a str) -> Self {
        Self { extensions, ..self }
    }

    pub(crate) fn with_options(self, options: &'a str) -> Self {
        Self { options, ..self }
    }
}

pub(crate) const APPLICATION: Spec<'static> = Spec {
    subject: "/O=FerryMQ/OU=Applications/CN=app",
    issuer: "ca",
    key: "ec -pkeyopt ec_paramgen_curve:P-256",
    extensions: "extendedKeyUsage=clientAuth",
    options: "",
};

pub(crate) const AUTHORITY: Spec<'static> = Spec {
    subject: "/O=FerryMQ/CN=Issuing",
    extensions: "basicConstraints=critical,CA:true",
    ..APPLICATION
};

pub(crate) struct Pki {
    pub(crate) directory: PathBuf,
}

impl Pki {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(crate) fn read(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.path(name)).unwrap()
    }

    /// Replaces a file atomically, with mode 0600.
    pub(crate) fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.path("next"), bytes).unwrap();
        self.chmod("next", 0o600);
        std::fs::rename(self.path("next"), self.path(name)).unwrap();
    }

    pub(crate) fn concatenate(&self, name: &str, parts: &[&str]) {
        self.write(
            name,
            parts
                .iter()
                .flat_map(|part| self.read(part))
                .collect::<Vec<_>>(),
        );
    }

    pub(crate) fn chmod(&self, name: &str, mode: u32) {
        std::fs::set_permissions(self.path(name), Permissions::from_mode(mode)).unwrap();
    }

    /// Copies a certificate and its key.
    pub(crate) fn copy(&self, from: &str, to: &str) {
        for extension in ["key", "crt"] {
            self.write(
                &format!("{to}.{extension}"),
                self.read(&format!("{from}.{extension}")),
            );
        }
    }

    /// Runs `openssl` with arguments separated by spaces; `~` stands for a space inside one.
    pub(crate) fn openssl(&self, arguments: &str) -> String {
        let arguments = arguments
            .split_whitespace()
            .map(|word| word.replace('~', " "));
        let output = Command::new("openssl")
            .args(arguments)
            .current_dir(&self.directory)
            .output();
        check(&output.expect("openssl is installed"), 0).0
    }

    pub(crate) fn ca(&self, issuer: &str, settings: &str, arguments: &str) {
        if !self.path(&format!("{issuer}.index")).exists() {
            self.write(&format!("{issuer}.index"), "");
            self.write(&format!("{issuer}.number"), "01\n");
        }
        self.write("ca.cnf", format!("{CONFIGURATION}database={issuer}.index\n{settings}\n[policy]\ncommonName=optional\n"));
        self.openssl(&format!(
            "ca -batch -config ca.cnf -cert {issuer}.crt -keyfile {issuer}.key {arguments}"
        ));
    }

    /// Writes `NAME.crt` and `NAME.key`.
    pub(crate) fn issue(&self, name: &str, spec: Spec<'_>) {
        let Spec {
            subject,
            issuer,
            key,
            extensions,
            options,
        } = spec;
        self.openssl(&format!(
            "req -new -utf8 -nodes -newkey {key} -keyout {name}.key -subj {subject} -out request"
        ));
        self.write("extensions", extensions);
        let files = format!("-in request -extfile extensions -out {name}.crt");
        if issuer.is_empty() {
            self.openssl(&format!("x509 -req -days 400 -key {name}.key {files}"));
        } else {
            self.ca(issuer, "", &format!("{files} {options}"));
        }
    }

    /// Revokes certificates and writes the CA's next list.
    pub(crate) fn list(&self, issuer: &str, file: &str, revoked: &[&str], options: &str) {
        for name in revoked {
            self.ca(issuer, "", &format!("-revoke {name}.crt"));
        }
        self.ca(
            issuer,
            &format!("crlnumber={issuer}.number"),
            &format!("-gencrl -out list {options}"),
        );
        self.write(file, self.read("list"));
    }
}
