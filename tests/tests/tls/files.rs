//! File formats, `serve --check` and `cert inspect`.

use ferrymq_tests::command_line::{assert_has, check, json};

use crate::tls::pki::{AUTHORITY, EXPIRED, OUTDATED};
use crate::tls::site::{NODE, Site};

const CHECK: &str = "serve --check --config n1.toml";

#[tokio::test]
async fn nodes_and_clients_read_pkcs12_encrypted_pkcs8_der_and_windows_text() {
    let mut site = Site::prepare(1, false).await;
    let pki = &site.pki;
    pki.write("password", "\u{feff}s3cr\u{e4}t\r\n");
    pki.issue("issuing", AUTHORITY);
    site.issue_node("QM1", NODE.issued_by("issuing"));
    pki.list("ca", "ca.crl", &["other"], "");
    pki.list("issuing", "issuing.crl", &[], "");
    for command in [
        "pkcs12 -export -in QM1.crt -inkey QM1.key -certfile issuing.crt -out node.p12",
        "pkcs12 -export -in app.crt -inkey app.key -out app.p12",
        "pkcs12 -export -in app.crt -inkey app.key -out old.p12 -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1",
        "pkcs12 -export -in ca.crt -nokeys -out trust.p12",
        "pkcs8 -topk8 -in app.key -out aes.key",
        "pkcs8 -topk8 -in app.key -v2 des3 -outform DER -out des.key",
        "pkcs8 -topk8 -in app.key -v1 PBE-SHA1-3DES -out pbes1.key",
        "ec -in app.key -aes256 -out legacy.key",
    ] {
        pki.openssl(&format!("{command} -passout pass:s3cr\u{e4}t"));
    }
    for (kind, file) in [
        ("x509", "ca.crt"),
        ("x509", "app.crt"),
        ("pkey", "app.key"),
        ("crl", "ca.crl"),
    ] {
        pki.openssl(&format!("{kind} -in {file} -outform DER -out {file}.der"));
    }
    pki.openssl("crl2pkcs7 -nocrl -certfile ca.crt -out ca.p7b");
    pki.concatenate("all.pem", &["ca.crt", "app.crt", "app.key"]);
    let text = format!(
        "\u{feff}{}",
        String::from_utf8(pki.read("all.pem")).unwrap()
    )
    .replace('\n', "\r\n");
    pki.write(
        "utf16.pem",
        text.encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    );
    pki.chmod("node.p12", 0o440);
    pki.chmod("aes.key", 0o640);
    pki.chmod("other.key", 0o644);
    for (from, to) in [
        ("QM1.crt", "node.p12"),
        ("QM1.key", "node.p12"),
        ("ca.crt", "trust.p12"),
    ] {
        site.nodes.reconfigure(1, from, to);
    }
    site.nodes.configure(
        1,
        "tls",
        "key_password_file = 'password'\ncrl = ['ca.crl.der', 'issuing.crl']",
    );
    site.start(1).await;
    assert!(!site.admits("other", ""));
    for files in [
        "--cert app.p12 --key app.p12 --ca trust.p12",
        "--cert old.p12 --key old.p12",
        "--key aes.key",
        "--key des.key",
        "--cert app.crt.der --key app.key.der --ca ca.crt.der",
        "--cert utf16.pem --key utf16.pem",
    ] {
        check(
            &site.run(&format!("put Q x --key-password-file password {files}")),
            0,
        );
    }
    site.pki.write("wrong", "hunter2");
    site.pki
        .issue("p521", NODE.with_key("ec -pkeyopt ec_paramgen_curve:P-521"));
    site.pki.write("v1.crt", include_str!("version1.crt"));
    for (files, cause) in [
        ("--key aes.key", "aes.key: the file is encrypted"),
        ("--key app.p12", "app.p12: the file is encrypted"),
        (
            "--key aes.key --key-password-file wrong",
            "does not decrypt",
        ),
        (
            "--key app.p12 --key-password-file wrong",
            "does not decrypt",
        ),
        ("--key legacy.key", "openssl pkcs8 -topk8"),
        (
            "--key pbes1.key --key-password-file password",
            "openssl pkcs8 -topk8",
        ),
        ("--ca ca.p7b", "openssl pkcs7 -print_certs"),
        ("--key other.key", "mode 0644"),
        (
            "--cert p521.crt --key p521.key",
            "p521.key: the private key is damaged or of an unsupported type; supported are RSA",
        ),
        ("--cert v1.crt", "v1.crt: only X.509 version 3"),
    ] {
        let (_, error) = check(&site.run(&format!("put Q x {files}")), 2);
        assert_has(&error, cause);
        assert!(!error.contains("hunter2"));
    }
}

#[tokio::test]
async fn regression_serve_check_names_files_that_cannot_work() {
    let site = Site::prepare(3, true).await;
    let pki = &site.pki;
    let refused = |cause| assert_has(&check(&site.run(CHECK), 2).1, cause);
    pki.issue("issuing", AUTHORITY);
    for (spec, cause) in [
        (NODE.with_options(EXPIRED), "expired at 2021-01-01"),
        (
            NODE.with_extensions("extendedKeyUsage=serverAuth"),
            "lacks clientAuth",
        ),
        (
            NODE.with_extensions("extendedKeyUsage=clientAuth"),
            "lacks serverAuth",
        ),
        (NODE.named("/O=FerryMQ/CN=QM9"), "ssl_peer"),
        (
            NODE.issued_by("issuing"),
            "intermediate certificate is missing",
        ),
    ] {
        site.issue_node("QM1", spec);
        refused(cause);
    }
    pki.concatenate("QM1.crt", &["QM1.crt", "issuing.crt"]);
    check(&site.run(CHECK), 0);

    site.nodes.configure(1, "tls", "crl = ['issuing.crl']");
    pki.ca("issuing", "", "-gencrl -out issuing.crl");
    refused("issuing.crl: version 1");
    pki.list("issuing", "issuing.crl", &[], "");
    refused("no revocation list of CN=Test authority");
    site.nodes.configure(1, "tls", "crl_missing = 'accept'");
    check(&site.run(CHECK), 0);
    pki.list("issuing", "issuing.crl", &[], OUTDATED);
    refused("outdated since 2021-01-01");
    site.nodes.configure(1, "tls", "crl_outdated = 'accept'");
    site.nodes.reconfigure(1, "admin_peers", "# admin_peers");
    let (_, warnings) = check(&site.run(CHECK), 0);
    assert_has(&warnings, "outdated since");
    assert_has(&warnings, "auth.admin_peers");
}

#[tokio::test]
async fn a_single_node_may_have_a_server_only_certificate_from_another_ca() {
    let site = Site::prepare(1, false).await;
    site.pki.issue("public", AUTHORITY.issued_by(""));
    site.issue_node(
        "QM1",
        NODE.issued_by("public")
            .with_extensions("extendedKeyUsage=serverAuth"),
    );
    assert_has(&check(&site.run(CHECK), 0).1, "lacks clientAuth");
}

#[tokio::test]
async fn cert_inspect_agrees_with_openssl() {
    let site = Site::prepare(1, false).await;
    site.issue_node(
        "x",
        NODE.named("/O=O'Neil,~Inc./CN=x")
            .with_key("rsa:2048")
            .with_options(EXPIRED),
    );
    site.pki.list("ca", "ca.crl", &["x"], "");
    site.pki
        .concatenate("all.pem", &["x.crt", "x.key", "ca.crt", "ca.crl"]);
    let found = json(&check(&site.run("cert inspect all.pem -o json"), 0).0);
    let leaf = &found["certificates"][0];
    assert_has(
        &site
            .pki
            .openssl("x509 -in x.crt -noout -fingerprint -sha256"),
        leaf["sha256"].as_str().unwrap(),
    );
    assert_eq!(leaf["status"], "expired");
    assert_eq!(leaf["key"], "RSA 2048");
    assert_eq!(leaf["hosts"][1], "x.test");
    assert_eq!(found["certificates"][1]["purposes"][0], "CA");
    assert_eq!(found["revocation_lists"][0]["revoked"], 1);
    let mut matching = site.command("cert match-peer --cert all.pem --peer");
    check(
        &matching
            .arg(leaf["ssl_peer"].as_str().unwrap())
            .output()
            .unwrap(),
        0,
    );
    assert_has(&check(&site.run("cert inspect x.crt"), 0).0, "O''Neil");
    assert_has(
        &check(&site.run("cert inspect x.key"), 2).1,
        "no certificate",
    );
}
